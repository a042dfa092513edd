/** `client.dropTable`. The guard goes first and the declaration last, so an interrupted drop finishes when it is repeated. */
import { EMPTY, fromLatin1, latin1 } from '../../platform/base/index.ts'
import {
  backfillKeyOf,
  declarationKeyOf,
  nameOfIndex,
  successor,
  TABLES_PREFIX,
  tenantOfKey,
  tenantPrefixOf,
} from '../../protocol/wire/index.ts'
import { keyAfter } from '../base/bytes.ts'
import { deletion, hasModRevision } from '../keys/messages.ts'
import type { CallOptions } from '../rpc/index.ts'
import { readDeclaration } from './stored-declaration.ts'
import { indexOfTable, keysOfTable } from './definition.ts'
import type { TableHost } from './host.ts'

/** Other calls wait for a whole batch. */
const KEYS_PER_BATCH = 250

/** `options` apply to each request. Resolves with false if there is no such table. */
export async function dropTable(host: TableHost, table: string, options: CallOptions): Promise<boolean> {
  const { requests } = host.indexes
  const stored = await readDeclaration(host, table, undefined, options)
  if (stored === undefined) return false
  const { declaration, createRevision: generation, modRevision } = stored
  await requests.guard({ table, perTenant: declaration.perTenant, generation, isDropped: true }, options)
  await dropIndexes(host, table, options)
  if (declaration.perTenant) await deleteTenantsRecords(host, table, options)
  else await deleteRecords(host, table, '', options)
  const key = fromLatin1(declarationKeyOf(table))
  const success = [deletion(key, EMPTY), deletion(fromLatin1(backfillKeyOf(table)), EMPTY)]
  const { succeeded } = await host.client.txn(
    { compare: [hasModRevision(key, modRevision)], success, failure: [] },
    options,
  )
  if (succeeded) return true
  // A release has added an index meanwhile, or another drop has finished first.
  const now = await readDeclaration(host, table, undefined, options)
  return now?.createRevision !== generation || dropTable(host, table, options)
}

/** Also those that no declaration names, as of a constraint that was refused. */
async function dropIndexes({ indexes: { requests } }: TableHost, table: string, options: CallOptions): Promise<void> {
  const [scope] = indexOfTable(table, []).fields
  const records = await requests.listRecords({ prefix: EMPTY, fields: [] }, options)
  const own = records.filter(({ definition, phase }) => definition.fields[0] === scope && phase.type !== 'dropped')
  for (const index of new Map(own.map(({ definition }) => [nameOfIndex(definition), definition])).values())
    await requests.drop(index, options)
}

/** It finds the tenants by their keys, because no query returns a value that is no record. */
async function deleteTenantsRecords(host: TableHost, table: string, options: CallOptions): Promise<void> {
  const rangeEnd = fromLatin1(successor(TABLES_PREFIX))
  for (let key = fromLatin1(TABLES_PREFIX); ;) {
    const read = { key, rangeEnd, limit: 1, keysOnly: true, withoutCount: true }
    const [next] = (await host.indexes.requests.range(read, options)).kvs
    if (next === undefined) return
    const tenant = tenantOfKey(latin1(next.key))
    if (tenant !== undefined && tenant !== '') await deleteRecords(host, table, tenant, options)
    key = tenant === undefined ? keyAfter(next.key) : fromLatin1(successor(tenantPrefixOf(tenant)))
  }
}

async function deleteRecords(
  { client, indexes }: TableHost,
  table: string,
  tenant: string,
  options: CallOptions,
): Promise<void> {
  for (let { key, rangeEnd } = keysOfTable(table, tenant); ;) {
    const read = { key, rangeEnd, limit: KEYS_PER_BATCH, keysOnly: true, withoutCount: true }
    const last = (await indexes.requests.range(read, options)).kvs.at(-1)
    if (last === undefined) return
    const end = keyAfter(last.key)
    await client.txn({ compare: [], success: [deletion(key, end)], failure: [] }, options)
    key = end
  }
}
