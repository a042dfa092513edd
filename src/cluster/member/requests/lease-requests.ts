/**
 * Read-only lease requests. Only the leader tracks expiry, so keep-alives and TTL queries go to it. Lists of leases and
 * attached keys are linearizable local reads, done in time slices.
 */
import { err, failure, ok, type Failure, type Result } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Credentials, Users } from '../users/users.ts'

export type LeaseQuery = {
  /** The caller, who needs permission for all keys attached to the lease. */
  readonly caller: Credentials
  readonly id: bigint
  readonly deadlineMs: number
  /** Whether the client has cancelled. Polled between time slices. */
  readonly cancelled: () => boolean
}

/** A lease's TTL and keys. `grantedTtl` is in seconds. `keys` is sorted, and empty unless requested. */
export type LeaseInfo = {
  readonly grantedTtl: number
  readonly remainingMs: number
  readonly keys: readonly Uint8Array[]
  /** The lease holder's name, if the client gave one. */
  readonly holder: string | undefined
  readonly revision: number
}

export type LeaseList = {
  readonly leases: readonly { readonly id: bigint; readonly holder: string | undefined }[]
  readonly revision: number
}

/** Maximum leases or attached keys read per event loop turn, across all list requests. */
const ITEMS_PER_TURN = 2_000
const MAX_LISTS = 1_000
const MAX_KEYS_BYTES = 33_554_432

export type LeaseSource = Pick<Replica, 'queryLease' | 'linearizable'> & {
  readonly store: Pick<Replica['store'], 'leases' | 'revision'>
}

export interface LeaseRequests {
  keepAlive(query: LeaseQuery, done: (result: Result<{ readonly ttl: number } | undefined>) => void): void
  timeToLive(
    query: LeaseQuery & { readonly keys: boolean },
    done: (result: Result<LeaseInfo | undefined>) => void,
  ): void
  list(query: Omit<LeaseQuery, 'id'>, done: (result: Result<LeaseList>) => void): void
  close(): void
}

/** A listing of leases or attached keys in progress. `step` reads one batch, and returns undefined if more remain. */
type LeaseListing = { readonly step: () => Result<void> | undefined; readonly done: (result: Result<void>) => void }

export function createLeaseRequests(
  world: Pick<World, 'clock' | 'endOfTurn'>,
  requestTimeoutMs: number,
  source: LeaseSource,
  users: Pick<Users, 'refusalOfLease'>,
): LeaseRequests {
  let listings: LeaseListing[] = []
  let isScheduled = false
  let isClosed = false

  const capDeadline = (requestedMs: number): number =>
    Math.min(requestedMs, world.clock.monotonicMs() + requestTimeoutMs)

  const schedule = (): void => {
    if (isScheduled || listings.length === 0) return
    isScheduled = true
    world.endOfTurn(turn)
  }

  /** Reads one batch of the lease listing that has waited longest. */
  const turn = (): void => {
    isScheduled = false
    const listing = listings.shift()
    if (listing === undefined) return
    const result = isClosed
      ? err(failure('stopping', 'cannot list leases: this server is shutting down'))
      : listing.step()
    if (result === undefined) listings.push(listing)
    else listing.done(result)
    schedule()
  }

  const start = (listing: LeaseListing): void => {
    if (listings.length >= MAX_LISTS)
      return listing.done(
        err(
          failure(
            'too-many-requests',
            `cannot list leases or their keys: this server already runs ${MAX_LISTS} such listings, which is the limit`,
          ),
        ),
      )
    listings.push(listing)
    schedule()
  }

  const checkAbandoned = (query: Omit<LeaseQuery, 'id'>, deadlineMs: number): Result<void> | undefined => {
    if (query.cancelled()) return err(failure('timed-out', 'the client cancelled the listing of leases or their keys'))
    if (world.clock.monotonicMs() <= deadlineMs) return undefined
    return err(failure('timed-out', 'the listing of leases or their keys did not complete before the deadline'))
  }

  const readKeys = (
    query: LeaseQuery,
    deadlineMs: number,
    keys: Uint8Array[],
    done: (result: Result<void>) => void,
  ): void => {
    let sizeBytes = 0
    start({
      done,
      step() {
        const mayBeMore = source.store.leases.visitKeys(query.id, keys.at(-1), ITEMS_PER_TURN, (key) => {
          keys.push(key)
          sizeBytes += key.length + 8
        })
        if (sizeBytes > MAX_KEYS_BYTES)
          return err(
            failure(
              'request-too-large',
              `cannot list the keys of the lease: they have more than ${MAX_KEYS_BYTES} bytes, which is the limit`,
            ),
          )
        return mayBeMore ? checkAbandoned(query, deadlineMs) : ok()
      },
    })
  }

  return {
    keepAlive(query, done) {
      const refusal = users.refusalOfLease(query.caller, query.id, 'write')
      if (refusal !== undefined) return done(err(refusal))
      return source.queryLease({ lease: query.id, renew: true }, capDeadline(query.deadlineMs), (result) =>
        done(result.ok ? ok(result.value && { ttl: result.value.grantedTtl }) : result),
      )
    },
    timeToLive(query, done) {
      const deadlineMs = capDeadline(query.deadlineMs)
      source.queryLease({ lease: query.id, renew: false }, deadlineMs, (result) => {
        if (!result.ok) return done(result)
        const times = result.value
        if (times === undefined) return done(ok(undefined))
        const respond = (keys: readonly Uint8Array[]): void =>
          done(ok({ ...times, keys, holder: source.store.leases.holderOf(query.id), revision: source.store.revision }))
        // The leader knows the lease, but its grant, which has the holder's name, may not be applied here yet.
        if (!query.keys && !source.store.leases.has(query.id)) return source.linearizable(deadlineMs, () => respond([]))
        if (!query.keys) return respond([])
        // Wait for a linearizable read, so that every key attached to the lease before this request is visible locally.
        source.linearizable(deadlineMs, (confirmed) => {
          if (!confirmed.ok) return done(confirmed)
          const refusal = users.refusalOfLease(query.caller, query.id, 'read')
          if (refusal !== undefined) return done(err(refusal))
          const keys: Uint8Array[] = []
          readKeys(query, deadlineMs, keys, (read) => {
            if (!read.ok) done(read)
            else if (source.store.leases.has(query.id)) respond(keys)
            else done(ok(undefined))
          })
        })
      })
    },
    list(query, done) {
      const deadlineMs = capDeadline(query.deadlineMs)
      source.linearizable(deadlineMs, (confirmed) => {
        if (!confirmed.ok) return done(confirmed)
        const leases: { id: bigint; holder: string | undefined }[] = []
        start({
          done: (read) => done(read.ok ? ok({ leases, revision: source.store.revision }) : read),
          step() {
            let refusal: Failure | undefined
            const mayBeMore = source.store.leases.visit(leases.at(-1)?.id, ITEMS_PER_TURN, ({ id }) => {
              leases.push({ id, holder: source.store.leases.holderOf(id) })
              refusal ??= users.refusalOfLease(query.caller, id, 'read')
            })
            if (refusal !== undefined) return err(refusal)
            return mayBeMore ? checkAbandoned(query, deadlineMs) : ok()
          },
        })
      })
    },
    close() {
      isClosed = true
      const unfinished = listings
      listings = []
      for (const listing of unfinished)
        listing.done(err(failure('stopping', 'cannot list leases: this server is shutting down')))
    },
  }
}
