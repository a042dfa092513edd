/**
 * Stores login sessions with a deadline. Their leases only collect garbage: a restart or failover extends a lease, which
 * must not extend a login.
 */
import { codecs } from '../base/codec.ts'
import { merged } from '../keys/coalescing.ts'
import type { Entry } from '../keys/entry.ts'
import type { Operation } from '../keys/transaction.ts'
import type { Lease } from '../base/lease-types.ts'
import { createTtlLeases, leaseSecondsFor } from '../leases/ttl-leases.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'

/** A session's data, and when its lease should expire, in cluster time. */
type Stored = { readonly skeinExpiry?: { readonly atMs: number; readonly lease: string } | undefined }
export type SessionEntry = Entry<Stored>

export interface SessionRecords {
  /** Reads a session, unless it has expired. */
  read(id: string): Promise<SessionEntry | undefined>
  write(id: string, data: object, ttlSeconds: number, mustExist: boolean): Promise<void>
  /** Extends a session without changing its data. `known` saves the read. */
  renew(id: string, ttlSeconds: number, known: SessionEntry | undefined): Promise<void>
}

const CODEC = codecs.json<Stored>()

/** Returns a new copy of a session's data, which the application may change. */
export function dataOf({ bytes }: SessionEntry): object {
  const { skeinExpiry: _, ...data } = CODEC.decode(bytes)
  return data
}

function deadlineOf({ value: { skeinExpiry }, lease }: SessionEntry): number | undefined {
  // A client before 0.7.0 renews a session by attaching another lease, and leaves the deadline behind.
  const isOutdated = lease !== 0n && skeinExpiry?.lease !== lease.toString(16)
  return isOutdated ? undefined : skeinExpiry?.atMs
}

export function createSessionRecords(client: StoreCalls, prefix: string): SessionRecords {
  const sessions = client.with({ codec: CODEC, prefix })
  const leases = createTtlLeases(async (seconds, options) => client.grantLease(seconds, options))
  const { time } = merged(client)

  const remainingMs = (entry: SessionEntry): number | undefined => {
    const deadlineMs = deadlineOf(entry)
    return deadlineMs === undefined || time === undefined ? undefined : deadlineMs - time.wallMs()
  }
  const put = (id: string, data: object, ttlSeconds: number, lease: Lease): Operation<unknown> => {
    // A grant that was delayed by an election leaves less than the TTL by this client's count.
    const lifetimeMs = Math.max(lease.remainingMs(), ttlSeconds * 1_000)
    const skeinExpiry = time && { atMs: Math.floor(time.wallMs() + lifetimeMs), lease: lease.id.toString(16) }
    return sessions.op.put(id, { ...data, skeinExpiry }, { lease })
  }
  const read: SessionRecords['read'] = async (id) => {
    const [{ result: entry }] = await Promise.all([merged(client).read(sessions.op.get(id)), time?.synced()])
    if (entry === undefined || entry.value === null) return undefined
    return (remainingMs(entry) ?? Number.POSITIVE_INFINITY) > 0 ? entry : undefined
  }
  return {
    read,
    async write(id, data, ttlSeconds, mustExist) {
      await time?.synced()
      await leases.withLease(ttlSeconds, async (lease) => {
        const write = put(id, data, ttlSeconds, lease)
        if (!mustExist) return merged(client).write(write)
        return merged(client).write(sessions.txn().if(sessions.when(id).exists()).do(write).nested())
      })
    },
    async renew(id, ttlSeconds, known) {
      const renewIfUnchanged = async (entry: SessionEntry): Promise<boolean> => {
        const leftSeconds = (remainingMs(entry) ?? 0) / 1_000
        if (leftSeconds >= ttlSeconds && leftSeconds <= leaseSecondsFor(ttlSeconds)) return true
        return leases.withLease(ttlSeconds, async (lease) => {
          const write = put(id, dataOf(entry), ttlSeconds, lease)
          return (await sessions.txn().if(sessions.when(id).unchangedSince(entry)).do(write).commit()).succeeded
        })
      }
      if (known !== undefined && (await renewIfUnchanged(known))) return
      const entry = await read(id)
      // After a conflict here, another request has just renewed or destroyed the session.
      if (entry !== undefined) await renewIfUnchanged(entry)
    },
  }
}
