/** The calls that better-auth makes of a database, after its factory has renamed the fields and encoded the dates. */
import { failure, refuse, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { IndexScalar, Tx } from '../index.ts'
import { matcherOf, type AuthCondition, type AuthOrder, type AuthRow } from './conditions.ts'
import { isScalar, planLookup } from './plan.ts'
import { selectRows, type RowSelection, type ScanListener } from './select.ts'
import type { AdapterTransact } from './shared-transaction.ts'
import { keyOfId, type AuthTable, type Tables } from './tables.ts'

export type AdapterHost = {
  readonly tables: Tables
  readonly transact: AdapterTransact
  /** better-auth's own name of a model, from the database's. */
  readonly modelKeyOf: (model: string) => string
  readonly hasSerialIds: boolean
  readonly onScan: ScanListener | undefined
}

type Target = { readonly model: string; readonly modelKey?: string | undefined }
type Filtered = Target & { readonly where?: readonly AuthCondition[] | undefined }
type Changed = Filtered & { readonly update: AuthRow }
type Listed = Filtered & {
  readonly limit: number
  readonly offset?: number | undefined
  readonly sortBy?: AuthOrder | undefined
  readonly select?: readonly string[] | undefined
}
type Incremented = Filtered & {
  readonly increment: Readonly<Record<string, number>>
  readonly set?: AuthRow | undefined
}

export type StorageAdapter = {
  create(call: Target & { readonly data: AuthRow }): Promise<AuthRow>
  findOne(call: Filtered): Promise<AuthRow | null>
  findMany(call: Listed): Promise<readonly AuthRow[]>
  count(call: Filtered): Promise<number>
  update(call: Changed): Promise<AuthRow | null>
  updateMany(call: Changed): Promise<number>
  incrementOne(call: Incremented): Promise<AuthRow | null>
  consumeOne(call: Filtered): Promise<AuthRow | null>
  delete(call: Filtered): Promise<void>
  deleteMany(call: Filtered): Promise<number>
}

/** Changes one row, and resolves with what the call returns for it. */
type RowChange = (tx: Tx, table: AuthTable, row: AuthRow) => Promise<AuthRow>

/** It fits a transaction within etcd's limit. */
const ROWS_PER_BATCH = 50

export function createAdapter(host: AdapterHost): StorageAdapter {
  const tableOf = ({ model, modelKey }: Target): AuthTable => host.tables.get(modelKey ?? host.modelKeyOf(model))
  const find = async (call: Filtered, shape: Omit<RowSelection, 'where'>): Promise<readonly AuthRow[]> =>
    host.transact(async (tx) => selectRows(tx, tableOf(call), { where: call.where ?? [], ...shape }, host.onScan))
  const remove: RowChange = async (tx, table, row) => removeRow(host, tx, table, row)
  const first = async (call: Filtered, change: RowChange): Promise<AuthRow | null> =>
    (await changeRows(host, tableOf(call), { where: call.where ?? [], limit: 1 }, change))[0] ?? null
  // As in SQL, `update` and `delete` change every match: better-auth counts the attempts of all resent codes with one.
  const every = async (call: Filtered, change: RowChange): Promise<AuthRow | null> =>
    (await changeRows(host, tableOf(call), { where: call.where ?? [] }, change))[0] ?? null
  return {
    create: async (call) => host.transact(async (tx) => createRow(host, tx, tableOf(call), call.data)),
    findOne: async (call) => (await find(call, { limit: 1 }))[0] ?? null,
    async findMany(call) {
      const { sortBy, limit, offset = 0, select = [] } = call
      const rows = (await find(call, { order: sortBy, limit: offset + limit })).slice(offset)
      const columns = select.map((field) => tableOf(call).columnOf(field))
      return columns.length === 0
        ? rows
        : rows.map((row) => Object.fromEntries(columns.map((name) => [name, row[name]])))
    },
    async count(call) {
      if ((call.where ?? []).length > 0) return (await find(call, {})).length
      return host.transact(async (tx) => tx.count(tableOf(call).view))
    },
    update: async (call) =>
      every(
        call,
        updating(() => call.update),
      ),
    updateMany: async (call) =>
      (
        await changeAll(
          host,
          tableOf(call),
          call.where ?? [],
          updating(() => call.update),
        )
      ).length,
    async incrementOne(call) {
      const sumsOf = (row: AuthRow): AuthRow =>
        Object.fromEntries(
          Object.entries(call.increment).map(([field, step]) => [field, Number(row[field] ?? 0) + step]),
        )
      return first(
        call,
        updating((row) => ({ ...call.set, ...sumsOf(row) })),
      )
    },
    consumeOne: async (call) => first(call, remove),
    delete: async (call) => void (await every(call, remove)),
    deleteMany: async (call) => (await changeAll(host, tableOf(call), call.where ?? [], remove)).length,
  }
}

async function createRow(
  { tables, hasSerialIds }: AdapterHost,
  tx: Tx,
  table: AuthTable,
  data: AuthRow,
): Promise<AuthRow> {
  let { id } = data
  if (hasSerialIds) {
    const last = (await tx.get(tables.serials, table.name)) ?? 0
    id = Number(id ?? last + 1)
    if (Number(id) > last) tx.do(tables.serials.op.put(table.name, Number(id)))
  }
  if (id === undefined || id === null)
    refuse('invalid-request', 'Skein generates only serial ids: remove generateId: false from better-auth’s options')
  return insert(tx, table, { ...data, id })
}

async function insert(tx: Tx, table: AuthTable, row: AuthRow, replaced: AuthRow = {}): Promise<AuthRow> {
  const { name, view } = table
  const key = keyOfId(row['id'])
  if ((await tx.get(view, key)) !== undefined)
    throw duplicate(failure('already-exists', `the table ${name} already has a row with this id`))
  await checkUnique(tx, table, row, replaced)
  tx.do(view.op.put(key, row))
  return row
}

/** The view would refuse a duplicate only at the commit, but better-auth expects the error from the call, to explain it. */
async function checkUnique(tx: Tx, { name, indexes }: AuthTable, row: AuthRow, replaced: AuthRow): Promise<void> {
  for (const { fields, isUnique, open } of indexes) {
    const hasValue = fields.every((field) => row[field] !== null && isScalar(row[field]))
    if (!isUnique || !hasValue || fields.every((field) => row[field] === replaced[field])) continue
    const holders = open().where(Object.fromEntries(fields.map((field) => [field, row[field] as IndexScalar])))
    if ((await tx.first(holders)) === undefined) continue
    const field = fields.join(', ')
    throw duplicate(failure('unique-violation', `the table ${name} already has a row with this ${field}`, { field }))
  }
}

/** better-auth expects some duplicates, and knows them only by the codes of other databases. This is PostgreSQL's. */
const duplicate = (why: Failure): SkeinError =>
  new SkeinError(why, { cause: Object.assign(new Error(why.message), { code: '23505' }) })

const updating =
  (changesOf: (row: AuthRow) => AuthRow): RowChange =>
  async (tx, table, row) => {
    const next = { ...row, ...changesOf(row) }
    const key = keyOfId(row['id'])
    if (keyOfId(next['id']) === key) {
      await checkUnique(tx, table, next, row)
      tx.do(table.view.op.put(key, next))
      return next
    }
    await insert(tx, table, next, row)
    tx.do(table.view.op.delete(key))
    return next
  }

/** Applies the foreign keys' `onDelete`, on which plugins rely to remove a deleted user's secrets and memberships. */
async function removeRow(host: AdapterHost, tx: Tx, table: AuthTable, row: AuthRow): Promise<AuthRow> {
  // First, so that a cycle of references ends here.
  tx.do(table.view.op.delete(keyOfId(row['id'])))
  for (const { model, field, referenced, onDelete } of table.dependents) {
    const value = row[referenced] ?? undefined
    const source = host.tables.get(model)
    const where = [{ field, value, operator: 'eq', connector: 'AND', mode: 'sensitive' } as const]
    for (const dependent of await selectRows(tx, source, { where }, host.onScan)) {
      if (onDelete === 'cascade') await removeRow(host, tx, source, dependent)
      else if (onDelete === 'set null') await updating(() => ({ [field]: null }))(tx, source, dependent)
      else
        refuse('invalid-request', `a row of ${table.name} cannot be deleted while ${source.name}.${field} refers to it`)
    }
  }
  return row
}

/** Changes all matches, or with `limit` the first. Without a condition it changes nothing. */
async function changeRows(
  host: AdapterHost,
  table: AuthTable,
  selection: { readonly where: readonly AuthCondition[]; readonly limit?: 1 },
  change: RowChange,
): Promise<readonly AuthRow[]> {
  const { where, limit } = selection
  if (where.length === 0) return []
  const findIn = async (tx: Tx): Promise<readonly AuthRow[]> => selectRows(tx, table, selection, host.onScan)
  if (planLookup(table, where, undefined) !== undefined) {
    return host.transact(async (tx) => {
      const changed: AuthRow[] = []
      for (const row of await findIn(tx)) changed.push(await change(tx, table, row))
      return changed
    })
  }
  if (limit === undefined) return changeAll(host, table, where, change)
  // A commit cannot guard a whole table, so the scan is a transaction of its own.
  for (let found = await host.transact(findIn); found.length > 0; found = await host.transact(findIn)) {
    const changed = await changeIfMatching(host, table, { where, rows: found }, change)
    if (changed.length > 0) return changed
  }
  return []
}

async function changeAll(
  host: AdapterHost,
  table: AuthTable,
  where: readonly AuthCondition[],
  change: RowChange,
): Promise<readonly AuthRow[]> {
  const rows = await host.transact(async (tx) => selectRows(tx, table, { where }, host.onScan))
  // A deletion also reads and writes the dependents.
  const batchSize = table.dependents.length === 0 ? ROWS_PER_BATCH : 1
  const changed: AuthRow[] = []
  for (let at = 0; at < rows.length; at += batchSize)
    changed.push(...(await changeIfMatching(host, table, { where, rows: rows.slice(at, at + batchSize) }, change)))
  return changed
}

/** Reads the rows again, and changes those that still match. */
async function changeIfMatching(
  { transact }: AdapterHost,
  table: AuthTable,
  { where, rows }: { readonly where: readonly AuthCondition[]; readonly rows: readonly AuthRow[] },
  change: RowChange,
): Promise<readonly AuthRow[]> {
  const matches = matcherOf(where)
  return transact(async (tx) => {
    const changed: AuthRow[] = []
    for (const row of await tx.getMany(
      table.view,
      rows.map(({ id }) => keyOfId(id)),
    ))
      if (row !== undefined && matches(row)) changed.push(await change(tx, table, row))
    return changed
  })
}
