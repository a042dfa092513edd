/**
 * Stores leases in the engine: TTL, remaining TTL at the last checkpoint, and attached keys. So memory does not grow
 * with their number, and snapshots include them. Only the leader expires leases (replication/replica/leases/lessor.ts).
 *
 * A key is attached only to the lease that its newest version names; `write.ts` maintains that index. Source: etcd 3.4
 * `lease/lessor.go`.
 */
import type { Result, SpaceId } from '../../platform/base/index.ts'
import {
  compareBytes,
  EMPTY,
  err,
  failure,
  invariant,
  ok,
  readU32,
  text,
  utf8,
  writeU32,
} from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { attachedKey, attachedUserKey, holderKey, leaseCountKey, leaseIdOf, leaseKey, leasesEnd } from './key-layout.ts'
import { MAX_LEASES } from './limits.ts'

/**
 * A lease, with times in seconds. `remaining` is the TTL left at the last checkpoint; 0 means the full `ttl`, as after
 * a grant or a keep-alive.
 */
export type Lease = { readonly id: bigint; readonly ttl: number; readonly remaining: number }

/** A lease was granted, checkpointed, or revoked together with its keys. */
export type LeaseChange =
  | { readonly type: 'granted'; readonly lease: Lease }
  | { readonly type: 'checkpointed'; readonly id: bigint; readonly remaining: number }
  | { readonly type: 'revoked'; readonly id: bigint }

/** Read access to the leases of a space. */
export interface Leases {
  readonly count: number
  has(id: bigint): boolean
  get(id: bigint): Lease | undefined
  /** The name of the client that the lease was granted to. Undefined if it gave none. */
  holderOf(id: bigint): string | undefined
  /** Visits up to `most` leases in unsigned id order, after id `after` if given. Returns whether there may be more. */
  visit(after: bigint | undefined, limit: number, visit: (lease: Lease) => void): boolean
  /** Visits up to `most` keys attached to a lease, in order, after key `after`. Returns whether there may be more. */
  visitKeys(id: bigint, after: Uint8Array | undefined, limit: number, visit: (key: Uint8Array) => void): boolean
  isAttached(id: bigint, key: Uint8Array): boolean
}

/** Write access to leases. Call only inside the engine's `applyBatch`. */
export interface StoredLeases extends Leases {
  /**
   * Stores a new lease. `holder` is the client's name, or empty. Failures: lease-exists (ErrLeaseExist),
   * too-many-requests.
   */
  grant(
    lease: { readonly id: bigint; readonly ttl: number; readonly holder: string },
    writer: EngineWriter,
  ): Result<Lease>
  /** Stores a lease's remaining TTL. Returns false if there is no such lease. */
  checkpoint(id: bigint, remaining: number, writer: EngineWriter): boolean
  /** Removes only the record of the lease. The caller must have detached the keys before. */
  remove(id: bigint, writer: EngineWriter): void
}

export const LEASE_RECORD_BYTES = 16

export function openLeases(reader: EngineReader, space: SpaceId): StoredLeases {
  const countKey = leaseCountKey(space)
  const stored = reader.get(countKey)
  let count = stored === undefined ? 0 : readU32(stored, 0)

  const get = (id: bigint): Lease | undefined => {
    const bytes = reader.get(leaseKey(space, id))
    return bytes === undefined ? undefined : decodeLease(id, bytes)
  }

  const put = (lease: Lease, writer: EngineWriter): void => {
    const { key, value } = leaseRecord(space, lease)
    writer.put(key, value)
  }

  const setCount = (next: number, writer: EngineWriter): void => {
    count = next
    const record = new Uint8Array(4)
    writeU32(record, 0, count)
    writer.put(countKey, record)
  }

  return {
    get count() {
      return count
    },
    has: (id) => reader.get(leaseKey(space, id)) !== undefined,
    get,
    holderOf(id) {
      const stored = reader.get(holderKey(space, id))
      return stored && text(stored)
    },
    visit(after, limit, visit) {
      const cursor = reader.scan(leaseKey(space, after ?? 0n), leasesEnd(space))
      let seen = 0
      while (seen < limit && cursor.next()) {
        const id = leaseIdOf(cursor.key)
        if (id === after) continue
        seen++
        visit(decodeLease(id, cursor.value))
      }
      cursor.close()
      return seen === limit
    },
    visitKeys(id, after, limit, visit) {
      const cursor = reader.scan(attachedKey(space, id, after ?? EMPTY), attachedKey(space, id, undefined))
      let seen = 0
      while (seen < limit && cursor.next()) {
        const key = attachedUserKey(cursor.key)
        // Skip the resume key `after`, which the previous call visited. It is absent if it has since been detached from
        // the lease.
        if (seen === 0 && after !== undefined && compareBytes(key, after) === 0) continue
        seen++
        visit(key)
      }
      cursor.close()
      return seen === limit
    },
    isAttached: (id, key) => reader.get(attachedKey(space, id, key)) !== undefined,
    grant({ id, ttl, holder }, writer) {
      if (reader.get(leaseKey(space, id)) !== undefined)
        return err(failure('lease-exists', `lease ${id} exists already`, { etcd: 'ErrLeaseExist' }))
      if (count >= MAX_LEASES)
        return err(
          failure('too-many-requests', `cannot grant the lease: there are ${count} leases, which is the limit`),
        )
      const lease = { id, ttl, remaining: 0 }
      put(lease, writer)
      if (holder !== '') writer.put(holderKey(space, id), utf8(holder))
      setCount(count + 1, writer)
      return ok(lease)
    },
    checkpoint(id, remaining, writer) {
      const lease = get(id)
      if (lease === undefined) return false
      put({ ...lease, remaining }, writer)
      return true
    },
    remove(id, writer) {
      writer.remove(leaseKey(space, id))
      const holder = holderKey(space, id)
      if (reader.get(holder) !== undefined) writer.remove(holder)
      setCount(count - 1, writer)
    },
  }
}

export function leaseRecord(space: SpaceId, { id, ttl, remaining }: Lease): { key: Uint8Array; value: Uint8Array } {
  const view = new DataView(new ArrayBuffer(LEASE_RECORD_BYTES))
  view.setFloat64(0, ttl)
  view.setFloat64(8, remaining)
  return { key: leaseKey(space, id), value: new Uint8Array(view.buffer) }
}

export function decodeLease(id: bigint, bytes: Uint8Array): Lease {
  invariant(bytes.length === LEASE_RECORD_BYTES, 'lease-record', `record of ${bytes.length} bytes`)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return { id, ttl: view.getFloat64(0), remaining: view.getFloat64(8) }
}
