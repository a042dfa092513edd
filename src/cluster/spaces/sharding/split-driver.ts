/**
 * Carries out a shard's splits, on its leader. Each step is derived from the replicated state of parent and child, so
 * any later leader can resume. Entries for the child are proposed through its local replica.
 */
import { equalBytes, ok, whenAll, type GroupId, toHex } from '../../../platform/base/index.ts'
import type { Metadata } from '../../member/index.ts'
import {
  hasMovingIntents,
  isHandoffPinned,
  nextSplitSteps,
  splittingShards,
  type SplitStep,
  type Replica,
  type WholeState,
} from '../../../replication/replica/index.ts'
import { encodeSplitEntry, encodeSpaceChange, type SplitPosition } from '../../../protocol/wire/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, type Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { isOutpaced, nextWindow, withLag, type CatchUp } from './split-pacing.ts'

/** A split is aborted after this long without progress. */
const STUCK_MS = 600_000
/** A shorter stall is not stored, and a new leader tries for at least this long. */
const STALLED_MS = 15_000
/** Pipelined pages are read in one turn. Those full of tombstones are slow to read, though quick to commit. */
const MAX_READ_MS = 50
/** Initial delay before retrying a failed split step. It is short because clients may be waiting for the moved keys. */
const FIRST_RETRY_MS = 20
/**
 * Once the parent shard has released its keys, a leader with no local replica of the child transfers leadership after
 * this long.
 */
const WITHOUT_CHILD_MS = 10_000
/** How often a split checks whether a snapshot still reads the split-off keys. */
const PINNED_POLL_MS = 1_000
/** How long the parent shard keeps split-off keys for lagging watches. */
const RETAIN_MOVED_KEYS_MS = 600_000

export type SplitDriverContext = {
  readonly world: World
  readonly tasks: Tasks
  readonly electionTimeoutMs: number
  /** Called when a split completes. */
  readonly onSplitDone: (child: GroupId) => void
  /** Overrides `RETAIN_MOVED_KEYS_MS`. */
  readonly retainMs: number | undefined
  readonly home: Pick<Metadata, 'spaces' | 'propose'>
  /** The local replica of the parent shard. */
  readonly replica: Replica
  /** The serving local replica of another group, if any. */
  readonly replicaOf: (group: GroupId) => Replica | undefined
}

type PendingSplit = { readonly child: GroupId; readonly at: Uint8Array }
type Progress = { readonly child: GroupId; readonly at: SplitPosition | undefined; readonly sinceMs: number }

/**
 * Starts the task that carries out a shard's splits. Wake it after each catalogue change, and each leader change of the
 * parent or child shard.
 */
export function driveSplits({
  world,
  tasks,
  electionTimeoutMs,
  retainMs = RETAIN_MOVED_KEYS_MS,
  home,
  replica,
  replicaOf,
  onSplitDone,
}: SplitDriverContext): Task {
  const number = replica.group
  const nowMs = (): number => world.clock.monotonicMs()
  let progress: Progress | undefined
  let catchUp: CatchUp | undefined
  let window = 1
  let lastLogged = ''

  /** Whether the moved keys are unavailable: the parent shard has released them and the child shard is not open yet. */
  const isPausing = (): boolean => replica.splits.handoffs.some(({ phase }) => phase === 'closed')

  /**
   * The split in progress, if any. Once the parent shard has released its keys, its own log is authoritative, so the
   * split finishes even while the home group has no quorum.
   */
  const pendingSplit = (): PendingSplit | undefined => {
    const handoff = replica.splits.handoffs.find(({ phase }) => phase === 'closed')
    if (handoff !== undefined) return { child: handoff.child, at: handoff.start }
    if (!splittingShards(home.spaces()).has(number)) return undefined
    const record = home.spaces().find(({ part }) => part?.cutFrom?.parent === number && !part.cutFrom.isOpen)
    return record?.part && { child: record.number, at: record.part.start }
  }

  const advance = (ended: StepDone): void => {
    if (replica.bounds === undefined) return ended(ok(), UNTIL_WOKEN)
    if (replica.status().role !== 'leader') {
      progress = undefined
      return ended(ok(), UNTIL_WOKEN)
    }
    const wanted = pendingSplit()
    if (wanted === undefined) return discard(ended)
    return replica.whenWhole(({ store }) => {
      const child = replicaOf(wanted.child)
      const readStartMs = nowMs()
      const steps = stepsOf(wanted, child, store)
      if (waitsForIntents(replica, steps)) return ended(ok(), FIRST_RETRY_MS)
      if (steps.length > 0) return runSteps(steps, wanted, child, nowMs() - readStartMs, ended)
      if (isPausing() && progress !== undefined && nowMs() - progress.sinceMs > WITHOUT_CHILD_MS) transferLeadership()
      return ended(ok(), electionTimeoutMs / 2)
    })
  }

  /**
   * Transfers the parent shard's leadership: its released keys stay unavailable until a server with replicas of both
   * parent and child leads it.
   */
  const transferLeadership = (): void => {
    const next = replica.successor(new Set())
    if (next !== undefined) replica.transferLeadership(next, nowMs() + electionTimeoutMs, () => undefined)
  }

  const stepsOf = (
    wanted: PendingSplit,
    child: Replica | undefined,
    store: WholeState['store'],
  ): readonly SplitStep[] => {
    const { child: to } = wanted
    const receiving = child?.splits.receiving
    if (progress?.child !== to) catchUp = undefined
    if (progress?.child !== to || !isSamePosition(progress.at, receiving))
      progress = { child: to, at: receiving, sinceMs: nowMs() }
    if (receiving?.type === 'change') catchUp = withLag(catchUp, store.revision - receiving.main, nowMs())
    return nextSplitSteps({
      parent: { bounds: replica.bounds, splits: replica.splits, store },
      child: child?.splits,
      wanted,
      isStuck: isStuck(replica, progress, nowMs()),
      isSlow: catchUp !== undefined && isOutpaced(catchUp, nowMs()),
      window,
    })
  }

  /** Logs each phase of a split only once, because copying a large shard takes thousands of pages. */
  const logStep = (child: GroupId, step: string): void => {
    if (lastLogged === `${child} ${step}`) return
    lastLogged = `${child} ${step}`
    const shard = home.spaces().find((space) => space.number === child)?.name ?? String(child)
    world.diagnostics.log('info', 'part-cut', { part: shard, step })
  }

  const runSteps = (
    steps: readonly SplitStep[],
    { child: to }: PendingSplit,
    child: Replica | undefined,
    readMs: number,
    ended: StepDone,
  ): void => {
    const startMs = nowMs()
    const common = { session: undefined, deadlineMs: startMs + 4 * electionTimeoutMs }
    const done = whenAll(steps.length, (result) => {
      window = nextWindow(steps.length, result.ok && readMs < MAX_READ_MS && nowMs() - startMs < electionTimeoutMs / 2)
      ended(result, 0)
    })
    for (const step of steps) {
      logStep(to, step.to === 'catalogue' ? (step.isOpen ? 'done' : 'given-up') : step.entry.type)
      if (step.to === 'catalogue') {
        const { isOpen } = step
        const bytes = encodeSpaceChange({ type: 'settle', number: to, isOpen })
        home.propose({ kind: 'space', bytes, ...common }, (result) => {
          if (result.ok && isOpen) onSplitDone(to)
          done(result)
        })
      } else {
        const shard = step.to === 'parent' ? replica : child
        shard?.propose({ kind: 'cut', bytes: encodeSplitEntry(step.entry), ...common }, done)
      }
    }
  }

  /** Discards split-off keys after their retention period. */
  const discard = (ended: StepDone): void => {
    let untilMs = Number.POSITIVE_INFINITY
    const retained = replica.uptime.timers('split-off-keys')
    // A new leader has its timers once it has applied the earlier terms.
    if (retained === undefined) return ended(ok(), electionTimeoutMs / 2)
    retained.keepOnly(replica.splits.handoffs.map(({ child }) => String(child)))
    replica.uptime.timers('stalled-split')?.keepOnly([])
    for (const { child, phase, revision } of replica.splits.handoffs) {
      if (phase !== 'given') continue
      const leftMs = retainMs - retained.wait(String(child), retainMs)
      if (leftMs > 0) {
        untilMs = Math.min(untilMs, nowMs() + Math.ceil(leftMs))
        continue
      }
      if (isHandoffPinned(replica.store, { revision })) {
        untilMs = Math.min(untilMs, nowMs() + PINNED_POLL_MS)
        continue
      }
      const bytes = encodeSplitEntry({ type: 'discard', child })
      return replica.propose(
        { kind: 'cut', bytes, session: undefined, deadlineMs: nowMs() + 4 * electionTimeoutMs },
        (result) => ended(result, 0),
      )
    }
    return ended(ok(), untilMs - nowMs())
  }

  // Back off after a failed split step: a leaderless child shard rejects each attempt at once, and each reads many
  // keys. The child's next leader wakes the task.
  const backoff = { firstMs: FIRST_RETRY_MS, longestMs: electionTimeoutMs }
  return tasks.begin({ name: 'give-keys', everyMs: UNTIL_WOKEN, backoff, step: advance })
}

/** Counts a stall by the uptime, so that restarts do not keep a split that cannot complete. */
function isStuck({ uptime }: Replica, { child, at, sinceMs }: Progress, nowMs: number): boolean {
  const stalls = uptime.timers('stalled-split')
  if (stalls === undefined || nowMs - sinceMs < STALLED_MS) return false
  const position = JSON.stringify([child, at?.type === 'key' ? toHex(at.key) : at])
  if (stalls.note('position') !== position) {
    stalls.save('position', position)
    stalls.start('stall', STUCK_MS, nowMs - sinceMs)
  }
  return stalls.wait('stall', STUCK_MS) > STUCK_MS
}

/** Whether an earlier `give` has barred new intents from the moving keys, and the older ones are not resolved yet. */
function waitsForIntents(replica: Replica, [next]: readonly SplitStep[]): boolean {
  const isGive = next?.to === 'parent' && next.entry.type === 'give'
  return isGive && replica.locks.fence !== undefined && hasMovingIntents(replica)
}

function isSamePosition(a: SplitPosition | undefined, b: SplitPosition | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.type === 'key') return b.type === 'key' && equalBytes(a.key, b.key)
  return b.type === 'change' && a.main === b.main && a.sub === b.sub
}
