/** `client.tenant`. The client only commits the mark: the leader deletes the records, and then the mark. */
import { failure, fromLatin1, jitteredBackoffMs, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import {
  DELETION_MARK_VALUE,
  deletionMarkOf,
  isDeletionMark,
  tenantPrefixOf,
  unescapeName,
} from '../../protocol/wire/index.ts'
import { mayRetry } from '../base/retry.ts'
import { Deadline } from '../keys/deadline.ts'
import { CALL_OPTIONS, checkOptionNames } from '../keys/indexes/conditions.ts'
import { hasModRevision } from '../keys/messages.ts'
import { CLAIMED, type CallOptions } from '../rpc/index.ts'
import { NO_FILTER, plainPut } from './declarations.ts'
import { checkedName, keysOfTable } from './definition.ts'
import type { TableHost } from './host.ts'
import type { Tenant } from './types.ts'

const POLL = { firstMs: 5, longestMs: 250 } as const

export function openTenant(host: TableHost, name: string): Tenant {
  const tenant = checkedName('a tenant', name)
  return {
    prefix: text(fromLatin1(tenantPrefixOf(tenant))),
    async delete(options = {}) {
      checkOptionNames('tenant.delete', options, CALL_OPTIONS)
      host.transactions.directCalls.checkCall('a tenant')
      const deadline = options.timeoutMs === undefined ? undefined : new Deadline(host.transactions, options)
      const limits = (): CallOptions => deadline?.limits() ?? options
      const markedAt = await mark(host, tenant, limits)
      for (let attempt = 0; ; attempt++) {
        await new Deadline(host.transactions, limits()).backOff(jitteredBackoffMs(POLL, attempt, 1))
        try {
          const { kvs } = await host.client.range({ key: fromLatin1(deletionMarkOf(tenant)) }, limits())
          if (kvs[0] !== undefined && !isDeletionMark(kvs[0].value))
            refuse('invalid-request', `cannot delete the tenant ${name}: the key ${text(kvs[0].key)} is in other use`)
          // A newer mark is that of a later deletion.
          if ((kvs[0]?.createRevision ?? Infinity) > markedAt) return
        } catch (error) {
          if (!mayRetry('idempotent', error)) throw error
        }
        if (deadline?.isNear() === true) throw stillDeleting(name)
      }
    },
  }
}

/** Resolves with a revision at which the mark existed. */
async function mark(host: TableHost, tenant: string, limits: () => CallOptions): Promise<number> {
  // A leader without tables would never remove the mark. Any query of a table rejects until all servers have them.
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

export async function isBeingDeleted(host: TableHost, tenant: string, options: CallOptions): Promise<boolean> {
  return tenant !== '' && (await host.client.range({ key: fromLatin1(deletionMarkOf(tenant)) }, options)).kvs.length > 0
}

export function beingDeleted(tenant: string): SkeinError {
  const name = unescapeName(tenant)
  const message = `the tenant ${JSON.stringify(name)} is being deleted, and accepts no writes`
  const hint = 'Once tenant.delete() has resolved, its name can be used again.'
  return new SkeinError({ ...failure('precondition-failed', message, { tenant: name }), hint })
}

function stillDeleting(name: string): SkeinError {
  const message = `the tenant ${JSON.stringify(name)} is still being deleted`
  const hint = 'The servers continue. To wait for them, call tenant.delete() again.'
  return new SkeinError({ ...failure('timed-out', message), retryable: true, hint })
}
