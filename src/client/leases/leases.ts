/** The client's lease calls. Granted leases are kept alive by `keep-alive-stream.ts`. */
import {
  EMPTY,
  failure,
  isStoreFull,
  refuse,
  SkeinError,
  type Failure,
  type FailureCode,
} from '../../platform/base/index.ts'
import {
  LEASE_GRANT_RESPONSE,
  LEASE_LEASES_RESPONSE,
  LEASE_REVOKE_RESPONSE,
  LEASE_TIME_TO_LIVE_RESPONSE,
  LEASE_GRANT_REQUEST,
  LEASE_REVOKE_REQUEST,
  LEASE_TIME_TO_LIVE_REQUEST,
  type LeaseTimeToLiveResponse,
} from '../../protocol/etcd/index.ts'
import { PIN_TTL_SECONDS, pinName, type HistoryPin } from '../../protocol/wire/index.ts'
import {
  createLeaseStream,
  type Call,
  type StreamServers,
  type TrackedLease,
  type Signals,
  type CallOptions,
} from '../rpc/index.ts'
import { createLeaseRenewals } from './keep-alive-once.ts'
import type { Lease, LeaseCalls, LeaseTimes } from '../base/lease-types.ts'

/** A one-off renewal that fails with one of these codes also aborts the holder's `Lease`. */
const LEASE_LOST_CODES: ReadonlySet<FailureCode> = new Set<FailureCode>(['lease-not-found', 'wrong-cluster'])
const SERVICE = '/etcdserverpb.Lease'

/** Grants a history pin, or takes over the one that an earlier run left, and keeps it alive. */
export type PinHistory = (pin: HistoryPin, options: CallOptions) => Promise<Lease>

function leaseTimesIn(response: LeaseTimeToLiveResponse, includeExpired: boolean): LeaseTimes | undefined {
  const { ttl, grantedTtl, name } = response
  const keys = response.keys.map((key) => new Uint8Array(key))
  const exists = ttl >= 0 || (includeExpired && grantedTtl > 0)
  return exists ? { ttlSeconds: Math.max(0, ttl), grantedSeconds: grantedTtl, keys, name } : undefined
}

export function createLeases(
  servers: StreamServers,
  signals: Signals,
  call: Call,
  name: string | undefined,
): { readonly calls: LeaseCalls; readonly pinHistory: PinHistory; readonly close: () => void } {
  const { world } = servers
  const stream = createLeaseStream(servers)
  const renewing = createLeaseStream(servers)
  const renewals = createLeaseRenewals(world, signals, renewing, (id, renewed) => {
    if ('requestedMs' in renewed) stream.confirm(id, renewed.requestedMs, renewed.ttlMs)
    else if (LEASE_LOST_CODES.has(renewed.code)) stream.fail(id, renewed)
  })

  /** Creates the public `Lease` and registers it with the keep-alive stream. */
  const held = (
    about: Pick<TrackedLease, 'id' | 'clusterId' | 'ttlMs' | 'validUntilMs' | 'dueMs' | 'isKeptAlive'>,
  ): Lease => {
    const { id } = about
    const controller = new AbortController()
    const lose = (cause: Failure): void => {
      if (!controller.signal.aborted) controller.abort(new SkeinError(cause))
    }
    const known: TrackedLease = { ...about, requestedMs: undefined, lose }
    const stopKeepAlive = (): void => {
      known.isKeptAlive = false
    }
    stream.add(known)
    return {
      id,
      get ttlSeconds() {
        return known.ttlMs / 1_000
      },
      signal: controller.signal,
      remainingMs: () => (controller.signal.aborted ? 0 : Math.max(0, known.validUntilMs - world.clock.monotonicMs())),
      timeToLive: (options) => calls.leaseTimeToLive(id, options),
      async renew(options) {
        if (controller.signal.aborted) throw controller.signal.reason
        return renewals.renew(id, about.clusterId, options)
      },
      renewIfBlocked: () => stream.renewIfBlocked(known),
      stopKeepAlive,
      async revoke(options) {
        known.isKeptAlive = false
        try {
          await calls.revokeLease(id, options)
        } catch (error) {
          if (!(error instanceof SkeinError) || error.code !== 'lease-not-found') throw error
        }
        stream.remove(id)
        lose(failure('lease-not-found', `lease ${id.toString(16)} was revoked by this client`))
      },
    }
  }

  /**
   * Calls LeaseTimeToLive. The TTL is negative if the lease does not exist, or (etcd) expired but is not yet revoked.
   */
  const timesOf = (
    id: bigint,
    options?: CallOptions & { readonly keys?: boolean },
  ): Promise<LeaseTimeToLiveResponse> => {
    const message = LEASE_TIME_TO_LIVE_REQUEST.encode({ id, keys: options?.keys ?? false })
    return call(
      { path: `${SERVICE}/LeaseTimeToLive`, message, writes: false, decode: LEASE_TIME_TO_LIVE_RESPONSE.decode },
      options,
    )
  }

  const grant = async (
    ttlSeconds: number,
    holder: string | undefined,
    options: Parameters<LeaseCalls['grantLease']>[1],
  ): Promise<Lease> => {
    if (!Number.isSafeInteger(ttlSeconds))
      refuse('invalid-request', `the TTL of a lease must be a whole number of seconds, not ${String(ttlSeconds)}`)
    const message = LEASE_GRANT_REQUEST.encode({
      ttl: BigInt(ttlSeconds),
      id: options?.id ?? 0n,
      ...(holder !== undefined && { name: holder }),
    })
    const requestedMs = world.clock.monotonicMs()
    const granted = await call(
      { path: `${SERVICE}/LeaseGrant`, message, writes: true, decode: LEASE_GRANT_RESPONSE.decode },
      options,
    )
    if (granted.error !== '') refuse('invalid-request', granted.error)
    const ttlMs = granted.ttl * 1_000
    return held({
      id: granted.id,
      clusterId: granted.header?.clusterId ?? 0n,
      isKeptAlive: options?.keepAlive ?? true,
      ttlMs,
      validUntilMs: requestedMs + ttlMs,
      dueMs: requestedMs + ttlMs / 3,
    })
  }

  const calls: LeaseCalls = {
    grantLease: async (ttlSeconds, options) => grant(ttlSeconds, options?.holder ?? name, options),
    async adoptLease(id, options) {
      const notHeld = (): void => {
        if (stream.has(id))
          refuse('invalid-request', `cannot adopt lease ${id.toString(16)}: this client already holds it`)
      }
      notHeld()
      const requestedMs = world.clock.monotonicMs()
      const { header, ttl, grantedTtl } = await timesOf(id, options)
      if (ttl < 0) refuse('lease-not-found', `lease ${id.toString(16)} does not exist or has expired`)
      notHeld()
      return held({
        id,
        clusterId: header?.clusterId ?? 0n,
        isKeptAlive: true,
        ttlMs: grantedTtl * 1_000,
        validUntilMs: requestedMs + ttl * 1_000,
        dueMs: requestedMs,
      })
    },
    renewLease: async (id, options) => renewals.renew(id, 0n, options),
    async revokeLease(id, options) {
      const message = LEASE_REVOKE_REQUEST.encode({ id })
      await call(
        { path: `${SERVICE}/LeaseRevoke`, message, writes: true, decode: LEASE_REVOKE_RESPONSE.decode },
        options,
      )
    },
    leaseTimeToLive: async (id, options) => leaseTimesIn(await timesOf(id, options), options?.includeExpired === true),
    leases: async (options) => [...(await calls.leaseHolders(options)).keys()],
    async leaseHolders(options) {
      const response = await call(
        { path: `${SERVICE}/LeaseLeases`, message: EMPTY, writes: false, decode: LEASE_LEASES_RESPONSE.decode },
        options,
      )
      return new Map(response.leases.map(({ id, name: holder }) => [id, holder]))
    },
  }
  const close = (): void => {
    const cause = failure('connection-lost', 'the client was closed')
    stream.close(cause)
    renewing.close(cause)
  }
  const pinHistory: PinHistory = async ({ lease: id, revision }, options) =>
    grant(PIN_TTL_SECONDS, pinName(revision), { ...options, id }).catch(async (error: unknown) => {
      // A full space rejects the grant before it looks for the id.
      if (!isStoreFull(error) && !(error instanceof SkeinError && error.code === 'lease-exists')) throw error
      if ((await calls.leaseTimeToLive(id, options)) === undefined) throw error
      stream.remove(id)
      return calls.adoptLease(id, options)
    })
  return { calls, pinHistory, close }
}
