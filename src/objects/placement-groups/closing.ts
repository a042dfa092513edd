/**
 * Lets a server leave without losing a blob replica. Any server may plan a replica from old metadata, and its
 * transaction may arrive late, so it is not enough to find the server empty once.
 *
 * The leader of the object metadata space therefore first raises a fence there: the index of metadata in which the server
 * is closed. A transaction that adds a replica was planned from metadata that is at least as new as the fence, and fails
 * if the fence has changed. Only then does the leader read the records, and note in the member's record that it is empty.
 */
import type { AnyFailure, Done, MemberId } from '../../platform/base/index.ts'
import { err, failure, fromLatin1, latin1, ok, whenAll } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, type Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import { FENCE_KEY, GROUP_RECORDS, putOp, range, unchanged, type MetadataSpace } from '../metadata/index.ts'
import { hasReplicaOn } from './drain-check.ts'
import { decodePlacementGroup } from './records.ts'

const TIMEOUT_MS = 10_000
/** How often the leader looks at closed servers, and how often other servers check whether they now lead. */
const LEADER_POLL_MS = 100
const POLL_MS = 1_000
const UNREAD = failure('no-leader', 'the placement of objects could not be read')

type ClosedServer = { readonly id: MemberId; readonly reopenings: number }

/** See `cluster/member/members/closings.ts`. */
type ClosedServers = {
  index(): number
  pending(): readonly ClosedServer[]
  noteEmptied(server: ClosedServer, done: Done<unknown>): void
}

export type FenceContext = {
  readonly world: Pick<World, 'clock'>
  readonly metadata: Pick<MetadataSpace, 'exists' | 'read' | 'commit' | 'range'>
  readonly closings: ClosedServers
  /** Calls back once the local metadata is current. */
  readonly refresh: (deadlineMs: number, done: Done<void>) => void
}

type Fence = { readonly index: number; readonly revision: number }

const untilMs = ({ world }: FenceContext): number => world.clock.monotonicMs() + TIMEOUT_MS

function readFence(context: FenceContext, done: Done<Fence, AnyFailure>): void {
  context.metadata.read([range(FENCE_KEY)], untilMs(context), (responses) => {
    if (!responses.ok) return done(responses)
    const stored = responses.value[0]?.kvs[0]
    return done(
      ok({ index: stored === undefined ? 0 : Number(latin1(stored.value)), revision: stored?.modRevision ?? 0 }),
    )
  })
}

/** Calls back once this server may plan new replicas, with the fence's revision, which their transaction must compare. */
export function passFence(context: FenceContext, done: Done<number, AnyFailure>): void {
  readFence(context, (fence) => {
    if (!fence.ok) return done(fence)
    const passed = ok(fence.value.revision)
    if (context.closings.index() >= fence.value.index) return done(passed)
    return context.refresh(untilMs(context), (fresh) => done(fresh.ok ? passed : fresh))
  })
}

/** The fence never falls, although a deposed leader may have older metadata. */
function raiseFence(context: FenceContext, index: number, done: Done<void, AnyFailure>): void {
  readFence(context, (fence) => {
    if (!fence.ok) return done(fence)
    const put = putOp(FENCE_KEY, fromLatin1(`${Math.max(index, fence.value.index)}`))
    const request = { compare: [unchanged(FENCE_KEY, fence.value.revision)], success: [put], failure: [] }
    return context.metadata.commit(request, { untilMs: untilMs(context), frees: true }, (response) => {
      if (!response.ok) return done(response)
      return response.value.succeeded ? done(ok()) : raiseFence(context, index, done)
    })
  })
}

export type ClosingContext = FenceContext & {
  readonly tasks: Tasks
  readonly leads: () => boolean
  /** Whether the cached placement map has a replica on the server. */
  readonly isOn: (server: MemberId) => boolean
}

/** Starts the task that notes empty servers. Wake it after each change of the members or the catalogue. */
export function recordEmptiedServers(context: ClosingContext): Task {
  const { tasks, metadata, closings, leads, isOn } = context
  const step = (done: StepDone): void => {
    const pending = metadata.exists() ? closings.pending() : []
    if (pending.length === 0) return done(ok(), UNTIL_WOKEN)
    if (!leads()) return done(ok(), POLL_MS)
    const likely = pending.filter(({ id }) => !isOn(id))
    if (likely.length === 0) return done(ok(), LEADER_POLL_MS)
    return raiseFence(context, closings.index(), (raised) => {
      if (!raised.ok) return done(raised)
      return metadata.range(GROUP_RECORDS, untilMs(context), (response) => {
        if (response === undefined) return done(err(UNREAD))
        const records = response.kvs.map(({ value }) => decodePlacementGroup(value))
        const empty = likely.filter(({ id }) => records.every((record) => record.ok && !hasReplicaOn(record.value, id)))
        if (empty.length === 0) return done(ok(), POLL_MS)
        const onRecorded = whenAll(empty.length, (result) => done(result, LEADER_POLL_MS))
        return empty.forEach((closing) => closings.noteEmptied(closing, onRecorded))
      })
    })
  }
  const backoff = { firstMs: LEADER_POLL_MS, longestMs: POLL_MS }
  return tasks.begin({ name: 'note-emptied-servers', everyMs: UNTIL_WOKEN, backoff, step })
}
