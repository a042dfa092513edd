/** `table.op`: the operations that write records. `../keys/table-guards.ts` commits them. */
import { equalBytes, failure, refuse, SkeinError } from '../../platform/base/index.ts'
import { PUT_DEFAULTS, type PutRequest } from '../../protocol/etcd/index.ts'
import {
  deletedTenant,
  deletionMarkOf,
  layoutOfIndex,
  parseIndexedRecord,
  tenantPrefixOf,
  tenantTombstoneOf,
  unescapeName,
} from '../../protocol/wire/index.ts'
import { nameOfView } from '../keys/indexes/scopes.ts'
import type { Operation } from '../keys/operation.ts'
import { createOperations } from '../keys/operations.ts'
import { TABLE_WRITE, type TableWrite, type WrittenTable } from '../keys/table-guards.ts'
import { headsOf, UNIQUE, type Constraint } from '../keys/unique/constraints.ts'
import { scopeOf } from '../watches/view-scope.ts'
import type { MisreadRecord } from './audit.ts'
import { indexOfTable, keysOfTable } from './definition.ts'
import type { DeclaredTable } from './query-spec.ts'
import { withRecordNames } from './record-errors.ts'
import { checkedId, checkedRecord, drawId, type AnyRecord } from './records.ts'
import type { TableOperations } from './types.ts'

type RecordWriters = {
  readonly op: TableOperations<AnyRecord>
  /** A put that also stores the fields of `kept` which the schema strips. */
  readonly putKeeping: (id: string, record: unknown, kept: AnyRecord | undefined) => Operation<void>
}

export function createTableOperations(of: DeclaredTable, tenant: string): RecordWriters {
  const { space, transactions } = of.host
  const keys = keysOfTable(of.table, tenant)
  const { naming } = scopeOf({ prefix: keys.key })
  const constraints = of.declaration.unique.map((fields): Constraint => {
    const shared = indexOfTable(of.table, fields)
    const definition = { ...shared, partition: tenantPrefixOf(tenant), keys }
    return { name: nameOfView(definition), definition, layout: layoutOfIndex(shared) }
  })
  const table = writtenTableOf(of, tenant, constraints)
  const requestOf = (
    id: string,
    given: unknown,
    kept?: AnyRecord,
  ): PutRequest & { readonly [TABLE_WRITE]: TableWrite } => {
    const record = checkedRecord(given)
    if ((record['id'] ?? id) !== id)
      refuse('invalid-request', `the record ${JSON.stringify(id)} cannot have another id`)
    if (tenant !== '' && record['tenant'] !== undefined && record['tenant'] !== unescapeName(tenant))
      refuse('invalid-request', 'in a table with perTenant, the field tenant can only name the record’s own tenant')
    const key = naming.keyOf(checkedId(id))
    const { value, migrating } = of.version.written(key, { ...record, id }, kept)
    const put = { ...PUT_DEFAULTS, key, value, [TABLE_WRITE]: { table, migrating } }
    return constraints.length === 0 ? put : Object.assign(put, { [UNIQUE]: constraints })
  }
  const operationOf = (put: PutRequest): Operation<void> => ({
    space,
    request: { type: 'put', put },
    read: () => undefined,
  })
  const op: TableOperations<AnyRecord> = {
    put: (id, record) => operationOf(requestOf(id, record)),
    insert(record) {
      const given = checkedRecord(record)['id']
      const id = given === undefined ? drawId(transactions.world) : checkedId(given)
      const put = requestOf(id, record)
      put[TABLE_WRITE].migrating?.check?.(undefined)
      const inserted = { ...operationOf(put), id, read: () => id }
      if (given === undefined) return inserted
      const exists = (): SkeinError => alreadyExists(of, id)
      const guarded = { ...put, [TABLE_WRITE]: { ...put[TABLE_WRITE], exists } }
      return {
        ...inserted,
        request: { type: 'put', put: guarded },
        insertion: { key: put.key, put: operationOf(put), exists },
      }
    },
    delete(id) {
      const removal = createOperations(of.codec, naming, space).delete(checkedId(id))
      return { ...removal, read: (response) => removal.read(response).deleted > 0 }
    },
  }
  return { op, putKeeping: (id, record, kept) => operationOf(requestOf(id, record, kept)) }
}

function writtenTableOf(of: DeclaredTable, tenant: string, constraints: readonly Constraint[]): WrittenTable {
  const { host, stored } = of
  const deletion = (): ReturnType<WrittenTable['deletion']> => ({
    keys: [deletionMarkOf(tenant), tenantTombstoneOf(tenant)],
    error: () => new SkeinError(deletedTenant(tenant, of.table)),
  })
  return {
    declared: (options) => stored.forWrite(tenant, options),
    generation: () => stored.generation,
    forget: (generation) => stored.forget(generation),
    // A client knows the guard of only one shard.
    deletion: () => (tenant === '' || (stored.isGuarded && host.snapshot === undefined) ? undefined : deletion()),
    audit(put, limits) {
      if (constraints.length === 0) return undefined
      const check = (): Promise<void> | undefined =>
        of.auditOf(tenant)?.check((other) => hidesDuplicate(constraints, put, other), limits)
      return of.backfills.beforeWrite(tenant, limits)?.then(check) ?? check()
    },
    explain: withRecordNames,
  }
}

/** Whether the schema reads another record with a unique value of the put, which the servers do not see there. */
function hidesDuplicate(constraints: readonly Constraint[], { key, value }: PutRequest, other: MisreadRecord): boolean {
  if (equalBytes(key, other.key)) return false
  const record = parseIndexedRecord(value)
  return constraints.some((constraint) => {
    const [seen, read] = [headsOf(constraint, other.stored), headsOf(constraint, other.output)]
    return headsOf(constraint, record).some((head) => read.includes(head) && !seen.includes(head))
  })
}

export function alreadyExists({ declaration: { name } }: DeclaredTable, id: string): SkeinError {
  const message = `the table ${name} already has a record ${JSON.stringify(id)}`
  const exists = failure('already-exists', message, { table: name, id })
  return new SkeinError({ ...exists, hint: 'Choose another id, or replace the record with put.' })
}
