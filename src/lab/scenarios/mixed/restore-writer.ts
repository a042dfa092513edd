/** An application that writes to a space while it is being restored, to the very values that the backup has. */
import { codecs } from '../../../client/index.ts'
import { MARKER_KEY } from '../../../ops/backup/formats/index.ts'
import { fromLatin1, SkeinError } from '../../../platform/base/index.ts'
import type { SavedKind, SpaceContents } from './backup-model.ts'
import type { OperatorStage } from './operator.ts'
import { hasCode } from './retry.ts'

export interface RestoreWriter {
  /** The keys of `SpaceContents` that it writes to. */
  readonly keys: ReadonlySet<string>
  /** Writes one value, unless it is busy or has not seen the restore begin: an earlier write would refuse that. */
  poke(): void
  /** Resolves once no write is in flight. */
  idle(): Promise<void>
  /** Checks that no acknowledged write is lost or counted twice. */
  check(found: SpaceContents): readonly string[]
}

const MAX_KEYS = 6
const AMOUNT = 1_000
const LIMIT = { timeoutMs: 1_000 } as const

/** A value's writes: how many were acknowledged, the last of those, and all whose outcome is unknown. */
type Writes = { acknowledged: number; unknown: string[]; last: string | undefined }

export function createRestoreWriter(
  { client, draw, count }: OperatorStage,
  name: string,
  kind: SavedKind,
  saved: SpaceContents,
): RestoreWriter {
  const isWritable = (key: string): boolean =>
    saved.get(key)?.expires === false && (kind !== 'available' || /^(?:register|counter):[^:]+$/.test(key))
  // The last keys are the last to be restored.
  const candidates = [...saved.keys()].filter(isWritable).slice(-MAX_KEYS)
  const writes = new Map<string, Writes>()
  const available = () => client.space(name, { kind: 'available' })
  const keyed = () =>
    kind === 'sharded' ? client.space(name, { kind: 'sharded' }) : client.space(name).with({ codec: codecs.text })
  const isCounter = (key: string): boolean => kind === 'available' && key.startsWith('counter:')
  let hasBegun = false
  let busy: Promise<void> | undefined
  let number = 0

  const seesRestore = async (): Promise<boolean> => {
    try {
      const marker = kind === 'available' ? available().register(MARKER_KEY).get(LIMIT) : keyed().get(MARKER_KEY, LIMIT)
      return (await marker) !== undefined
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return error.code === 'restoring'
    }
  }
  const send = async (key: string, value: string): Promise<unknown> => {
    if (kind !== 'available') return keyed().put(fromLatin1(key), value, LIMIT)
    const own = fromLatin1(key.slice(key.indexOf(':') + 1))
    return isCounter(key) ? available().counter(own).add(AMOUNT, LIMIT) : available().register(own).put(value, LIMIT)
  }
  const write = async (): Promise<void> => {
    hasBegun ||= await seesRestore()
    const key = candidates[Math.floor(draw('live key') * candidates.length)]
    if (!hasBegun || key === undefined) return
    const own = writes.get(key) ?? { acknowledged: 0, unknown: [], last: undefined }
    writes.set(key, own)
    const value = `live ${++number}`
    try {
      await send(key, value)
      own.acknowledged++
      own.last = value
      count('liveWrites')
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (!hasCode(error, 'restoring')) own.unknown.push(value)
    }
  }

  const isAllowed = (key: string, { acknowledged, unknown, last }: Writes, value: string | undefined): boolean => {
    const before = saved.get(key)?.value
    if (isCounter(key)) {
      const added = (Number(value ?? 0) - Number(before)) / AMOUNT
      return Number.isInteger(added) && added >= acknowledged && added <= acknowledged + unknown.length
    }
    // Live writes through different replicas are concurrent, so a register may show any of them.
    if (kind === 'available' && last !== undefined) return value?.startsWith('live ') === true
    return value === (last ?? before) || unknown.includes(value ?? '')
  }

  return {
    keys: new Set(candidates),
    poke() {
      busy ??= write().finally(() => (busy = undefined))
    },
    idle: async () => busy,
    check: (found) =>
      candidates.flatMap((key) => {
        const own = writes.get(key) ?? { acknowledged: 0, unknown: [], last: undefined }
        const value = found.get(key)?.value
        if (isAllowed(key, own, value)) return []
        return [
          `${key} is ${value ?? 'missing'} after ${own.acknowledged} live writes, and in the backup ${saved.get(key)?.value}`,
        ]
      }),
  }
}
