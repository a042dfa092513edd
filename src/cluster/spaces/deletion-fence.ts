/**
 * Fences a deleted space's replicas, then removes its tombstone. Otherwise a server with a stale catalogue could still
 * accept writes for it, and an isolated leader serve lease reads, after a new space has taken the name. Every deletion
 * or creation of that name runs the fence. If none follows an interrupted deletion, `tombstone-collector.ts` does.
 *
 * A server that has applied the deletion routes no call to its replica and drops its Raft messages, so it renews no
 * leader lease. Servers that do not confirm this are waited out for one lease. If they hold a quorum they keep serving:
 * a space must work without the home group, and one whose servers are lost must be deletable.
 */
import { err, failure, type Done, type MemberId } from '../../platform/base/index.ts'
import type { StepDone } from '../../platform/tasks/index.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'
import { spaceElectionTimeoutMs } from './group-options.ts'

const POLL_MS = 10

/** A linearizable read of the catalogue that completes once the name has no tombstone. Errors: those of any write. */
export function awaitFenced(context: SpacesContext, name: string, deadlineMs: number, done: Done<void>): void {
  const { home, member } = context
  const stepDeadlineMs = (): number =>
    Math.min(deadlineMs, member.world.clock.monotonicMs() + member.settings.requestTimeoutMs)
  home.linearizable(stepDeadlineMs(), (barrier) => {
    const tombstone = barrier.ok ? home.tombstoneOf(name) : undefined
    if (tombstone === undefined) return done(barrier)
    // A client resends a slow call to another server, and takes a rejection for final only if both respond together.
    const isFenced = (): boolean => home.tombstoneOf(name)?.number !== tombstone.number
    return fence(context, tombstone.servers, isFenced, (unconfirmed) => {
      for (const id of isFenced() ? [] : unconfirmed) {
        const fields = { space: name, number: tombstone.number, server: member.directory.nameOf(id), member: id }
        member.world.diagnostics.log('warn', 'deletion-unconfirmed', fields)
      }
      const bytes = encodeSpaceChange({ type: 'fenced', name, number: tombstone.number })
      // Outlives the call's deadline, or callers with a timeout shorter than the lease would never free the name.
      const untilMs = member.world.clock.monotonicMs() + member.settings.requestTimeoutMs
      home.propose({ kind: 'space', bytes, session: undefined, deadlineMs: untilMs }, (removed) =>
        removed.ok ? awaitFenced(context, name, deadlineMs, done) : done(removed),
      )
    })
  })
}

/** Holds a deletion's result until the fence completes. `space-unknown` waits too, because callers take it for success. */
export function afterFence<T>(context: SpacesContext, name: string, deadlineMs: number, done: Done<T>): Done<T> {
  return (deleted) => {
    if (!deleted.ok && deleted.error.code !== 'space-unknown') return done(deleted)
    return awaitFenced(context, name, deadlineMs, (fenced) => {
      if (fenced.ok) return done(deleted)
      const message = `cannot confirm that no replica of the space ${name} still serves: ${fenced.error.message}`
      return done(err(failure('outcome-unknown', message)))
    })
  }
}

/** Calls `done` when all other servers have confirmed, one lease after the last that did, or once `isFenced`. */
function fence(
  context: SpacesContext,
  servers: readonly MemberId[],
  isFenced: () => boolean,
  done: (unconfirmed: ReadonlySet<MemberId>) => void,
): void {
  const { self, world, settings, directory, tasks } = context.member
  const { clock } = world
  const leaseMs = spaceElectionTimeoutMs(settings)
  const unconfirmed = new Set(servers.filter((server) => server !== self))
  let leaseExpiresMs = clock.monotonicMs() + leaseMs

  const onConfirmed = (server: MemberId): void => {
    unconfirmed.delete(server)
    leaseExpiresMs = clock.monotonicMs() + leaseMs
  }
  for (const id of Array.from(unconfirmed)) {
    const address = directory.addressOf(id)
    if (address !== undefined) context.refreshPeer({ id, address }, leaseExpiresMs, () => onConfirmed(id))
  }

  const step = (ended: StepDone): void => {
    if (unconfirmed.size > 0 && clock.monotonicMs() < leaseExpiresMs && !isFenced()) return ended()
    task.end()
    return done(unconfirmed)
  }
  const task = tasks.begin({ name: 'fence-deletion', everyMs: POLL_MS, step })
}
