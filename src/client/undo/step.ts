/** The units of an undo. Each is applied atomically or not at all, so that an interruption leaves nothing half done. */
import type { Compare, KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import type { UndoneKey } from './types.ts'

/** A key to revert. `old` is what to write, and `now` what it must still be. */
export type KeyChange = {
  readonly key: Uint8Array
  readonly old: Pick<KeyValue, 'value' | 'lease'> | undefined
  readonly now: KeyValue | undefined
}

export type Write = {
  readonly type: 'write'
  readonly changes: readonly KeyChange[]
  /** It restricts a queue or declares a table, and so is applied before all other steps. */
  readonly isRestriction?: boolean
  /** It lets a parent see its children, which may be in a later queue, and so is applied after all other steps. */
  readonly isLast?: boolean
  /**
   * For a step that lets a job run: its queue's prefix as Latin-1 text, whether it had strictly ordered groups, and
   * whether it may have had packed jobs.
   */
  readonly queue?: { readonly prefix: string; readonly isOrdered: boolean; readonly isPacked: boolean }
  /** Conditions on other keys. */
  readonly guards?: readonly Compare[]
  /** Amends the operations that make the changes. */
  readonly amend?: (writes: readonly RequestOp[]) => readonly RequestOp[]
}

export type Skip = {
  readonly type: 'skip'
  readonly change: KeyChange
  readonly outcome: Extract<UndoneKey['outcome'], 'leased' | 'held' | 'failed'>
  readonly reason?: string
}

export type UndoStep = Write | Skip

export const actionOf = ({ old, now }: KeyChange): UndoneKey['action'] =>
  old === undefined ? 'delete' : now === undefined ? 'create' : 'change'

/** A plan of up to this size is kept from the quota check. A larger one is made again. */
export const MAX_KEPT_PLAN_BYTES: number = 8_000_000
const STEP_MEMORY_BYTES = 1_000

/** Estimates the memory for a step, in bytes. */
export function memoryOf(step: UndoStep): number {
  const changes = step.type === 'write' ? step.changes : [step.change]
  const sizes = changes.map(({ key, old, now }) => key.length + (old?.value.length ?? 0) + (now?.value.length ?? 0))
  return sizes.reduce((sum, size) => sum + size, STEP_MEMORY_BYTES)
}
