/** Draws the cluster's random identity. The first proposal in the log wins. */
import { err, failure, ok, type Done } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { encodeSpaceChange } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import type { Metadata } from '../metadata/metadata.ts'

/** How often the leader looks again while the home group is being restored, or follows an etcd. */
const RETRY_MS = 5_000
const BACKOFF = { firstMs: 1_000, longestMs: RETRY_MS } as const

/**
 * Calls back with the cluster's identity, and draws it if there is none. Needs no quorum once this server knows it.
 * Errors: those of any write.
 */
export function identify(member: MemberState, deadlineMs: number, done: Done<bigint>): void {
  const { world, settings } = member
  const home = member.metadata()
  if (home === undefined)
    return done(err(failure('stopping', 'cannot read the cluster’s identity: this server is shutting down')))
  const identity = home.clusterIdentity()
  if (identity !== undefined) return done(ok(identity.id))
  const untilMs = Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  return home.linearizable(untilMs, (barrier) => {
    if (!barrier.ok) return done(barrier)
    if (home.clusterIdentity() !== undefined) return identify(member, untilMs, done)
    // Read again afterwards: a data server can get the response to its proposal before the metadata.
    return propose(member, home, untilMs, (proposed) =>
      proposed.ok ? identify(member, untilMs, done) : done(proposed),
    )
  })
}

function propose({ world }: MemberState, home: Metadata, deadlineMs: number, done: Done<unknown>): void {
  const id = new DataView(world.random.bytes(8).buffer).getBigUint64(0) | 1n
  const bytes = encodeSpaceChange({ type: 'identify', id })
  home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, done)
}

/** Starts the task by which the leader draws the identity unasked. Wake it when the leader or the level changes. */
export function startIdentityGeneration(member: MemberState, home: Metadata): Task {
  const { world, settings, levels, tasks } = member
  const step = (ended: StepDone): void => {
    if (home.clusterIdentity() !== undefined) return task.end()
    if (home.status().role !== 'leader' || !levels.hasFloor()) return ended()
    if (home.refusalOfClients() !== undefined) return ended(ok(), RETRY_MS)
    return propose(member, home, world.clock.monotonicMs() + settings.requestTimeoutMs, (proposed) =>
      ended(proposed, 0),
    )
  }
  const task = tasks.begin({ name: 'draw-identity', everyMs: UNTIL_WOKEN, backoff: BACKOFF, step })
  return task
}
