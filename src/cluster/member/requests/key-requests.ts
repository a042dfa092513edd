/** Key reads, writes and watches: authenticates the caller and enforces the requested read consistency. */
import type { Result } from '../../../platform/base/index.ts'
import type { Answer, Replica, WatchSink, WatchStream } from '../../../replication/replica/index.ts'
import type { CommandUser } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Read, Write } from '../requests.ts'
import type { Users } from '../users/users.ts'
import { createKeyReads, openKeyReads, startKeyRead, type ReadMemory } from './read-scheduler.ts'
import { Traffic } from './traffic.ts'

/** Maximum retries of a write that was rejected because users or roles changed between its proposal and apply. */
const MAX_AUTH_RETRIES = 3

export interface KeyRequests {
  /** `isExempt`: see `ProposalRequest`. */
  write(write: Write, done: (result: Result<Answer>) => void, isExempt?: boolean): void
  read(read: Read, done: (result: Result<Answer>) => void): void
  watch(sink: WatchSink): WatchStream
  /** Range reads since startup, and the number queued or running. */
  stats(): { readonly ranges: number; readonly open: number }
  /** Fails reads in progress, because the store is about to close. */
  close(): void
}

export type Source = Pick<Replica, 'propose' | 'linearizable' | 'isCurrent' | 'bounds' | 'splits'> & {
  readonly store: Pick<Replica['store'], 'read' | 'readSliced'>
  readonly watches: Pick<Replica['watches'], 'open'>
}

export function createKeyRequests(
  world: Pick<World, 'clock' | 'endOfTurn'>,
  { requestTimeoutMs, memory }: { readonly requestTimeoutMs: number; readonly memory: ReadMemory },
  replica: Source,
  users: Pick<Users, 'callerOf' | 'refusalOfRead'>,
  traffic: Traffic = new Traffic(undefined),
): KeyRequests {
  const capDeadline = (requestedMs: number): number =>
    Math.min(requestedMs, world.clock.monotonicMs() + requestTimeoutMs)
  const reads = createKeyReads({ world, memory, source: replica, users, deadline: capDeadline, traffic })

  return {
    write(write, done, isExempt) {
      const { kind, bytes, decoded, session, caller: by } = write
      traffic.write()
      const deadlineMs = capDeadline(write.deadlineMs)
      const propose = (attemptsLeft: number): void => {
        const caller = users.callerOf(by)
        if (!caller.ok) return done(caller)
        const user = caller.value
        if (user === undefined || user.isShared)
          return replica.propose({ kind, bytes, decoded, session, isExempt, deadlineMs }, done)
        return replica.propose({ kind, bytes, decoded, session, user, isExempt, deadlineMs }, (result) => {
          // Users or roles changed after the proposal, so the write had no effect. Retry with the new auth revision.
          const isAuthOutdated = !result.ok && result.error.details?.['etcd'] === 'ErrAuthOldRevision'
          if (isAuthOutdated && attemptsLeft > 0 && !hasSameAuthRevision(users.callerOf(by), user))
            propose(attemptsLeft - 1)
          else done(result)
        })
      }
      propose(MAX_AUTH_RETRIES)
    },
    read(read, done) {
      const deadlineMs = capDeadline(read.deadlineMs)
      if (read.serializable || replica.isCurrent()) return startKeyRead(reads, read, deadlineMs, done)
      const start = (confirmed: Result<void>): void => {
        if (confirmed.ok) startKeyRead(reads, read, deadlineMs, done)
        else done(confirmed)
      }
      replica.linearizable(deadlineMs, start, read.trustsClocks)
    },
    watch: (sink) => replica.watches.open(sink),
    stats: () => ({ ranges: reads.ranges, open: openKeyReads(reads) }),
    close() {
      reads.isClosed = true
    },
  }
}

/**
 * Whether the caller's auth revision is unchanged, as for a JWT bound to one revision. Retrying the rejected write is
 * then futile.
 */
function hasSameAuthRevision(current: ReturnType<Users['callerOf']>, before: CommandUser): boolean {
  return current.ok && current.value?.revision === before.revision
}
