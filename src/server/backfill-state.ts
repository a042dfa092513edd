/** Whether the replicas that are still missing keep a new server unready (pure). `backfill.ts` polls it. */
import { invariant, SERVER_DEFAULTS } from '../platform/base/index.ts'
import type { DataRisk } from './data-risks.ts'

/** `stuck`: a reachable server has the data, which does not move. `sourceless`: none has it. */
export type Phase = 'copying' | 'stuck' | 'sourceless'

/** How long data without a source holds the server back. A reconnect must not pass for its loss. */
const SOURCELESS_MS = 10_000

export type Pending = Pick<DataRisk, 'name' | 'group' | 'kind' | 'repair' | 'isMoving'>

export type BackfillState =
  | { readonly type: 'starting' | 'finished' }
  | {
      /** `released`: the server is ready, because no reachable server has what remains. It holds again if that changes. */
      readonly type: 'holding' | 'released'
      readonly phase: Phase
      readonly sinceMs: number
      readonly pending: readonly Pending[]
      /** After a release, the only data that still counts: names, and numbers of placement groups. */
      readonly only: ReadonlySet<string | number> | undefined
    }

export function nextBackfill(
  state: BackfillState,
  all: readonly Pending[],
  nowMs: number,
  electionTimeoutMs: number,
): BackfillState {
  if (state.type === 'finished') return state
  const before = 'phase' in state ? state : undefined
  const pending = all.filter((one) => one.repair !== 'complete' && isAmong(one, before?.only))
  if (pending.length === 0) return { type: 'finished' }
  const phase = phaseOf(pending, before?.only === undefined && all.some(({ isMoving }) => isMoving))
  // Small replicas move between two polls, and show only in what is left.
  const hasProgressed = before?.type === 'holding' && pending.length < before.pending.length
  const sinceMs = before?.phase === phase && !hasProgressed ? before.sinceMs : nowMs
  // Elections and the rebalancer's steps take longer with a longer election timeout.
  const patienceMs = SOURCELESS_MS * Math.max(1, electionTimeoutMs / SERVER_DEFAULTS.electionTimeoutMs)
  // A release lets the platform discard the next disk, which may be the source of stuck data.
  const isReleased = phase === 'sourceless' && (nowMs - sinceMs >= patienceMs || state.type === 'released')
  if (!isReleased) return { type: 'holding', phase, sinceMs, pending, only: before?.only }
  const hasSource = pending.some(({ repair }) => repair !== 'no-source')
  invariant(!hasSource, 'released-data-has-no-source')
  const only = before?.only !== undefined && pending.some(isUnknownBlobs) ? before.only : new Set(pending.map(keyOf))
  return { type: 'released', phase, sinceMs, pending, only }
}

/** Whether a newcomer may request its vote. */
export const hasCopied = (all: readonly Pending[]): boolean =>
  all.every(({ repair }) => repair === 'complete' || repair === 'no-vote' || repair === 'no-source')

const keyOf = ({ name, group }: Pending): string | number => group ?? name

/** While the placement map cannot be read, one entry stands for all placement groups. */
const isUnknownBlobs = ({ kind, group }: Pending): boolean => kind === 'blobs' && group === undefined

function isAmong(one: Pending, only: ReadonlySet<string | number> | undefined): boolean {
  if (only === undefined || only.has(one.name)) return true
  return isUnknownBlobs(one) ? [...only].some((key) => typeof key === 'number') : only.has(keyOf(one))
}

/** Few replicas move at once, so a move that has not started may be queued behind others. */
function phaseOf(pending: readonly Pending[], mayBeQueued: boolean): Phase {
  if (pending.some(({ repair }) => repair === 'copying')) return 'copying'
  if (mayBeQueued && pending.some(({ repair }) => repair === 'waiting')) return 'copying'
  if (pending.every(({ repair }) => repair === 'no-source')) return 'sourceless'
  return hasCopied(pending) ? 'copying' : 'stuck'
}
