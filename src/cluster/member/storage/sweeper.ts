/**
 * After a compaction, the leader removes the bookkeeping that belongs to the compacted history: finished queues, and the
 * responses that client sessions cache. It also drops those after a day, and after a minute if the quota or the disk is
 * filling. It searches a page at a time, and names what it has found in log commands.
 */
import { EMPTY, ok, whenAll, type SpaceId } from '../../../platform/base/index.ts'
import { FIRST_POLL_MS, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { DROP_RESPONSES } from '../../../protocol/wire/index.ts'
import {
  countSessions,
  findFinishedQueues,
  findOldResponses,
  type Replica,
} from '../../../replication/replica/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { MemberState } from '../member.ts'

const POLL_MS = 30_000
const PAGE_PAUSE_MS = 10
/** Fewer sessions cache at most 16 MiB. That is not worth a timer, whose checkpoints keep an idle group writing. */
const MIN_SESSIONS = 64

type Sweep = {
  /** Of its task, and of its stored timers. */
  readonly name: string
  /** The revision up to which a sweep that starts its wait now will remove records, or 0 if none is needed. */
  readonly revisionOf: (replica: Replica, engine: EngineReader, space: SpaceId) => number
  /** The uptime between that revision and its sweep. */
  readonly delayMs: number
  readonly find: typeof findFinishedQueues
  readonly kind: 'dropQueue' | 'dropResponses'
  readonly bodiesOf: (found: readonly Uint8Array[], revision: number) => readonly Uint8Array[]
}

const QUEUES: Sweep = {
  name: 'sweep-queues',
  // Shards have no queues.
  revisionOf: ({ store, bounds }) => (bounds === undefined ? store.oldVersionsRemovedTo() : 0),
  // A producer that has paused this long checks that its queue is still indexed.
  delayMs: 60_000,
  find: findFinishedQueues,
  kind: 'dropQueue',
  bodiesOf: (names) => names,
}

const RESPONSES: Sweep = {
  name: 'sweep-responses',
  revisionOf: ({ store }) => store.oldVersionsRemovedTo(),
  // A client may still be retrying a write from just before the compaction.
  delayMs: 600_000,
  find: findOldResponses,
  kind: 'dropResponses',
  bodiesOf: (sessions, beforeRevision) =>
    sessions.length === 0 ? [] : [DROP_RESPONSES.encode({ beforeRevision, sessions })],
}

/** On a large disk, a small history may never be compacted. */
const AGED_RESPONSES: Sweep = {
  ...RESPONSES,
  name: 'sweep-aged-responses',
  revisionOf: ({ store }, engine, space) => (countSessions(engine, space) < MIN_SESSIONS ? 0 : store.revision),
  delayMs: 86_400_000,
}

/** A few clients that have exited can fill a small quota, and 10,000 the default one. No delete would free that. */
const crowdingResponses = (isShortOfRoom: () => boolean): Sweep => ({
  ...RESPONSES,
  name: 'sweep-crowding-responses',
  revisionOf: ({ store }) => (isShortOfRoom() ? store.revision : 0),
  delayMs: 60_000,
})

/** Sweeps until the returned function is called. */
export function startSweeper(
  member: MemberState,
  space: SpaceId,
  replica: Replica,
  isShortOfRoom: () => boolean,
): () => void {
  const sweeps = [QUEUES, RESPONSES, AGED_RESPONSES, crowdingResponses(isShortOfRoom)]
  const tasks = sweeps.map((sweep) => startSweep(member, space, replica, sweep))
  return () => tasks.forEach((task) => task.end())
}

function startSweep(
  { world, settings, storage, tasks }: MemberState,
  space: SpaceId,
  replica: Replica,
  sweep: Sweep,
): Task {
  /** Where the search continues. Another leader begins it again. */
  let page = { revision: 0, from: EMPTY }

  const mayPropose = (): boolean => replica.status().role === 'leader' && replica.refusalOfClients() === undefined

  const step = (ended: StepDone): void => {
    const newest = mayPropose() ? sweep.revisionOf(replica, storage.engine, space) : 0
    const timers = newest > 1 ? replica.uptime.timers(sweep.name) : undefined
    if (timers === undefined || timers.note('swept') === String(newest)) return ended()
    // A timer has the name of its revision. Later ones wait, or they would postpone the sweep for ever.
    const timer = timers.keys().find((key) => key !== 'swept') ?? String(newest)
    if (timers.wait(timer, sweep.delayMs) < sweep.delayMs) return ended()
    const revision = Math.min(Number(timer), newest)
    const { found, next } = sweep.find(storage.engine, space, revision, page.revision === revision ? page.from : EMPTY)
    const bodies = sweep.bodiesOf(found, revision)
    const onApplied = whenAll(bodies.length, (result) => {
      if (!result.ok) return ended(result)
      page = { revision, from: next ?? EMPTY }
      const finished = next === undefined ? replica.uptime.timers(sweep.name) : undefined
      finished?.stop(timer)
      finished?.save('swept', timer)
      return ended(ok(), PAGE_PAUSE_MS)
    })
    const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
    for (const bytes of bodies) replica.propose({ kind: sweep.kind, bytes, session: undefined, deadlineMs }, onApplied)
  }
  return tasks.begin({ name: sweep.name, everyMs: POLL_MS, firstDelayMs: FIRST_POLL_MS, step })
}
