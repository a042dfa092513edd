/**
 * What the applier checks for each client's write of a guarded table, through any API. These are the rules that need no
 * schema. Splits, restores and rollbacks do not pass through here, and a broken record can always be deleted.
 *
 * Input reaches every line, so nothing here asserts: each check returns a failure.
 */
import { excerpt, failure, fromLatin1, latin1, type Failure } from '../../../platform/base/index.ts'
import type { DeleteRangeRequest, PutRequest, RequestOp } from '../../../protocol/etcd/index.ts'
import type { TableGuard } from '../../../protocol/wire/index.ts'
import {
  declarationKeyOf,
  DECLARATIONS_PREFIX,
  deletedTenant,
  deletionMarkOf,
  droppedTable,
  extendsDeclaration,
  idOfKey,
  isDeletionMark,
  isTenantTombstone,
  parseDeclaration,
  parseIndexedRecord,
  recordOfKey,
  replacedTable,
  successor,
  tenantOfKey,
  tenantTombstoneOf,
  unescapeName,
} from '../../../protocol/wire/index.ts'
import { storedKey, storedLayout, storedValue } from '../version-encoding.ts'
import type { TableGuards } from './guards.ts'

/** Each returns a key's live version. `newest` includes the changes of the request that is being checked. */
export type CheckedVersions = {
  earlier(key: Uint8Array): Uint8Array | undefined
  newest(key: Uint8Array): Uint8Array | undefined
}

const TILDE = 0x7e
const NO_END = '\0'

/** The checks of one request. In a transaction, use it after the last change. */
export class TableChecks {
  readonly #guards: TableGuards
  readonly #versions: CheckedVersions
  /** The puts of a request mostly share their tenant. */
  #liveTenant = ''

  constructor(guards: TableGuards, versions: CheckedVersions) {
    this.#guards = guards
    this.#versions = versions
  }

  operation(op: RequestOp): Failure | undefined {
    if (op.type === 'put') return this.put(op.put)
    return op.type === 'deleteRange' ? this.deletion(op.deleteRange) : undefined
  }

  put(put: PutRequest): Failure | undefined {
    if (put.key[0] !== TILDE) return undefined
    const key = latin1(put.key)
    if (key.startsWith(DECLARATIONS_PREFIX)) return this.#declaration(key.slice(DECLARATIONS_PREFIX.length), put)
    const { tenant = '', table = '' } = recordOfKey(key) ?? {}
    const guard = this.#guards.of(table)
    if (guard === undefined) return undefined
    // The writer's stamps count the migrations of the dropped table, and its keys may have the other tenancy.
    const isOfEarlierTable = put.tableGeneration !== undefined && put.tableGeneration < guard.generation
    if (isOfEarlierTable) return guard.isDropped ? droppedTable(table) : replacedTable(table, guard.generation)
    if (guard.perTenant === (tenant === '')) return undefined
    if (guard.isDropped && !this.#isDeclaredAgain(guard)) return droppedTable(table)
    return this.#tenant(tenant, table) ?? (put.ignoreValue ? undefined : checkRecord(guard, tenant, key, put.value))
  }

  deletion({ key, rangeEnd }: Pick<DeleteRangeRequest, 'key' | 'rangeEnd'>): Failure | undefined {
    if (rangeEnd.length === 0 && key[1] !== TILDE) return undefined
    const from = latin1(key)
    const to = rangeEnd.length === 0 ? `${from}\0` : latin1(rangeEnd)
    const isDeleted = (name: string): boolean => from <= name && (to === NO_END || name < to)
    if (from >= successor(DECLARATIONS_PREFIX) || (to !== NO_END && to <= DECLARATIONS_PREFIX)) return undefined
    const guard = this.#guards
      .all()
      .find(({ table }) => isDeleted(declarationKeyOf(table)) && this.#declared(table) !== undefined)
    return guard && keepsDeclaration(guard.table, 'be deleted as a key')
  }

  #declaration(table: string, { value, lease, ignoreValue }: PutRequest): Failure | undefined {
    const earlier = this.#declared(table)
    if (earlier === undefined) return undefined
    if (lease !== 0n) return keepsDeclaration(table, 'expire')
    const next = ignoreValue ? earlier : parseDeclaration(value)
    return next !== undefined && extendsDeclaration(earlier, next) ? undefined : keepsDeclaration(table, 'lose a part')
  }

  /** A guarded table's declaration before the request. In a sharded space, only one shard has it. */
  #declared(table: string): ReturnType<typeof parseDeclaration> {
    if (this.#guards.of(table)?.isDropped !== false) return undefined
    const stored = this.#versions.earlier(fromLatin1(declarationKeyOf(table)))
    return stored && parseDeclaration(storedValue(stored))
  }

  /** An undo has restored the declaration, and the leader has not yet replaced the guard. */
  #isDeclaredAgain({ table, generation }: TableGuard): boolean {
    const stored = this.#versions.newest(fromLatin1(declarationKeyOf(table)))
    return stored !== undefined && storedLayout(stored).createRevision > generation
  }

  #tenant(tenant: string, table: string): Failure | undefined {
    if (tenant === '' || tenant === this.#liveTenant) return undefined
    const mark = this.#versions.newest(fromLatin1(deletionMarkOf(tenant)))
    const tombstone = this.#versions.newest(fromLatin1(tenantTombstoneOf(tenant)))
    if (mark !== undefined && isDeletionMark(storedValue(mark))) return deletedTenant(tenant, table)
    if (tombstone !== undefined && isTenantTombstone(storedValue(tombstone))) return deletedTenant(tenant, table)
    this.#liveTenant = tenant
    return undefined
  }
}

/** A range deletion spares it, so that the clean-up of a tenant's other keys does not reopen the tenant. */
export function isTombstoneOfTenant(stored: Uint8Array): boolean {
  const key = storedKey(stored)
  if (key[0] !== TILDE || !isTenantTombstone(storedValue(stored))) return false
  return latin1(key) === tenantTombstoneOf(tenantOfKey(latin1(key)) ?? '')
}

function checkRecord(
  { table, perTenant }: TableGuard,
  tenant: string,
  key: string,
  value: Uint8Array,
): Failure | undefined {
  const record: Partial<Record<'id' | 'tenant' | '~v', unknown>> | undefined = parseIndexedRecord(value)
  if (record === undefined) return badRecord(table, key, 'its value is no JSON object')
  if (record.id !== undefined && record.id !== idOfKey(key))
    return badRecord(table, key, 'its field id differs from the id in its key', 'id')
  if (perTenant && record.tenant !== undefined && record.tenant !== unescapeName(tenant))
    return badRecord(table, key, 'its field tenant differs from the tenant in its key', 'tenant')
  const { '~v': stamp = 0 } = record
  if (!Number.isSafeInteger(stamp) || (stamp as number) < 0)
    return badRecord(table, key, 'its field ~v is reserved for the number of its migrations', '~v')
  return undefined
}

function badRecord(escapedTable: string, key: string, problem: string, field?: string): Failure {
  const [table, id] = [unescapeName(escapedTable), idOfKey(key)]
  const message = `cannot write the record ${excerpt(id)} of the table ${table}: ${problem}`
  const hint = 'Write records through client.table, or with skein import.'
  return { ...failure('invalid-request', message, { table, id, ...(field !== undefined && { field }) }), hint }
}

function keepsDeclaration(escapedTable: string, what: string): Failure {
  const table = unescapeName(escapedTable)
  const message = `the declaration of the table ${table} cannot ${what}: only skein table drop removes it`
  const hint = `Leave out the keys under ${DECLARATIONS_PREFIX}, or drop the table first.`
  return { ...failure('invalid-request', message, { table }), hint }
}
