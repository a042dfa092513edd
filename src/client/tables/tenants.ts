/** `client.tenant`. The client only commits the mark: the leader deletes the records, and replaces the mark with a tombstone. */
import {
  EMPTY,
  failure,
  fromLatin1,
  jitteredBackoffMs,
  refuse,
  SkeinError,
  text,
  utf8,
} from '../../platform/base/index.ts'
import { RANGE_DEFAULTS, type KeyValue, type RangeRequest, type RequestOp } from '../../protocol/etcd/index.ts'
import {
  DELETION_MARK_VALUE,
  deletionMarkOf,
  isDeletionMark,
  isTenantTombstone,
  recordsOfTenant,
  tenantPrefixOf,
  tenantTombstoneOf,
} from '../../protocol/wire/index.ts'
import { mayRetry } from '../base/retry.ts'
import { Deadline } from '../keys/deadline.ts'
import { CALL_OPTIONS, checkOptionNames } from '../keys/indexes/conditions.ts'
import { deletion, hasModRevision } from '../keys/messages.ts'
import { expected } from '../keys/transaction.ts'
import { CLAIMED, type CallOptions } from '../rpc/index.ts'
import { checkedName, keysOfTable } from './definition.ts'
import type { TableHost } from './host.ts'
import { NO_FILTER, plainPut } from './rows.ts'
import type { Tenant } from './types.ts'

const POLL = { firstMs: 5, longestMs: 250 } as const

/** `tenant` is the escaped `name`. */
type TenantCall = {
  readonly host: TableHost
  readonly name: string
  readonly tenant: string
  readonly limits: () => CallOptions
}

export function openTenant(host: TableHost, name: string): Tenant {
  const tenant = checkedName('a tenant', name)
  /** Repeats a step, also through outages, until it resolves with true. There is no timeout by default. */
  const until = async (
    method: string,
    options: CallOptions,
    begin: (call: TenantCall) => Promise<() => Promise<boolean>>,
  ): Promise<void> => {
    checkOptionNames(`tenant.${method}`, options, CALL_OPTIONS)
    host.transactions.directCalls.checkCall('a tenant')
    const deadline = options.timeoutMs === undefined ? undefined : new Deadline(host.transactions, options)
    const limits = (): CallOptions => deadline?.limits() ?? options
    const step = await begin({ host, name, tenant, limits })
    for (let attempt = 0; ; attempt++) {
      if (await step().catch((error: unknown) => (mayRetry('idempotent', error) ? false : Promise.reject(error))))
        return
      if (deadline?.isNear() === true) throw stillDeleting(name)
      await new Deadline(host.transactions, limits()).backOff(jitteredBackoffMs(POLL, attempt, 1))
    }
  }
  return {
    prefix: text(fromLatin1(tenantPrefixOf(tenant))),
    delete: async (options = {}) => until('delete', options, beginDeletion),
    reopen: async (options = {}) => until('reopen', options, async (call) => async () => tryToReopen(call)),
  }
}

/** The first key of each read, all at one revision. */
async function readFirsts(
  { host, limits }: TenantCall,
  ranges: readonly Partial<RangeRequest>[],
): Promise<(KeyValue | undefined)[]> {
  const success = ranges.map((range): RequestOp => ({ type: 'range', range: { ...RANGE_DEFAULTS, ...range } }))
  const { responses } = await host.client.txn({ compare: [], success, failure: [] }, limits())
  return responses.map((response) => expected(response, 'range').range.kvs[0])
}

/** Resolves with the test of whether the deletion is complete. */
async function beginDeletion(call: TenantCall): Promise<() => Promise<boolean>> {
  const { name, tenant } = call
  const { from, to } = recordsOfTenant(tenant)
  let markedAt = await mark(call)
  return async () => {
    const [found] = await readFirsts(call, [{ key: fromLatin1(deletionMarkOf(tenant)) }])
    if (found !== undefined && !isDeletionMark(found.value))
      refuse('invalid-request', `cannot delete the tenant ${name}: the key ${text(found.key)} is in other use`)
    if (found !== undefined && found.createRevision <= markedAt) return false
    // A missing mark proves nothing: a client may have deleted it. Newer records are those of the name's next owner.
    const older = {
      key: fromLatin1(from),
      rangeEnd: fromLatin1(to),
      maxCreateRevision: markedAt,
      limit: 1,
      keysOnly: true,
    }
    const [left] = await readFirsts(call, [older])
    if (left !== undefined) markedAt = await mark(call)
    return left === undefined
  }
}

/** Resolves with a revision at which the mark existed. */
async function mark({ host, tenant, limits }: TenantCall): Promise<number> {
  // An etcd would never remove the mark, and rejects any query of a table.
  const table = 'any'
  const select = { ...NO_FILTER, table, goal: { type: 'declaration' } } as const
  await host.indexes.requests.select(keysOfTable(table, tenant), select, 0, limits())
  const key = fromLatin1(deletionMarkOf(tenant))
  const request = {
    compare: [hasModRevision(key, 0)],
    success: [plainPut(key, utf8(DELETION_MARK_VALUE))],
    failure: [],
  }
  // It makes room, so a full store must accept it.
  return (await host.client.txn(request, { ...limits(), ...CLAIMED })).revision
}

/** Resolves with false while a deletion is in progress, whose end would write the tombstone again. */
async function tryToReopen(call: TenantCall): Promise<boolean> {
  const [markKey, key] = [fromLatin1(deletionMarkOf(call.tenant)), fromLatin1(tenantTombstoneOf(call.tenant))]
  const [found, tombstone] = await readFirsts(call, [{ key: markKey }, { key }])
  if (found !== undefined && isDeletionMark(found.value)) return false
  if (tombstone === undefined || !isTenantTombstone(tombstone.value)) return true
  const compare = [hasModRevision(markKey, found?.modRevision ?? 0), hasModRevision(key, tombstone.modRevision)]
  return (await call.host.client.txn({ compare, success: [deletion(key, EMPTY)], failure: [] }, call.limits()))
    .succeeded
}

export async function isBeingDeleted(host: TableHost, tenant: string, options: CallOptions): Promise<boolean> {
  return tenant !== '' && (await host.client.range({ key: fromLatin1(deletionMarkOf(tenant)) }, options)).kvs.length > 0
}

function stillDeleting(name: string): SkeinError {
  const message = `the tenant ${JSON.stringify(name)} is still being deleted`
  const hint = 'The servers continue. To wait for them, repeat the call.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}
