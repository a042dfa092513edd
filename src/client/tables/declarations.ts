/**
 * Stores a table's declaration at its first use. Declarations add up, so that two releases can run side by side. Indexes and
 * constraints are created before the declaration names them, so a client that finds its own there has nothing to do.
 */
import { failure, fromLatin1, refuse, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import type { KeyInterval, Select } from '../../protocol/wire/index.ts'
import { declarationKeyOf, DECLARATIONS_PREFIX, indexedKeys, parseIndexedRecord } from '../../protocol/wire/index.ts'
import { keyAfter } from '../base/bytes.ts'
import { CONFLICT, retryConflicts } from '../keys/conflicts.ts'
import { Deadline } from '../keys/deadline.ts'
import { FLUSHING } from '../keys/deferred-writes.ts'
import { hasModRevision } from '../keys/messages.ts'
import { createScan } from '../keys/scan.ts'
import { words } from '../keys/search/words-field.ts'
import type { CallOptions } from '../rpc/index.ts'
import { indexOfTable, keysOfTable, type TableDefinition } from './definition.ts'
import type { TableHost } from './host.ts'
import { STAMP_FIELD } from './stamps.ts'
import type { TableDeclaration } from './types.ts'

/** Awaits the declaration, and returns undefined once it is stored. `tenant` is the caller's. */
export type AwaitDeclaration = (tenant: string | undefined, options?: CallOptions) => Promise<void> | undefined

type ProposedTable = TableDefinition & {
  /** Rejects if its new migrations must not be stored. */
  readonly rehearse: (limits: () => CallOptions) => Promise<void>
}
type FieldLists = TableDeclaration['indexes']
type StoredDeclaration = { readonly declaration: TableDeclaration; readonly modRevision: number }

const LISTS = ['indexes', 'unique', 'search'] as const
/** A program may declare a table for each of its users. */
const MAX_REMEMBERED = 10_000

export const NO_FILTER: Pick<Select, 'conditions' | 'search' | 'isGuarded'> = {
  conditions: [],
  search: undefined,
  isGuarded: false,
}

export const plainPut = (key: Uint8Array, value: Uint8Array): RequestOp => ({
  type: 'put',
  put: { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false },
})

const missingFrom = (known: FieldLists, wanted: FieldLists): FieldLists =>
  wanted.filter((fields) => !known.some((other) => JSON.stringify(other) === JSON.stringify(fields)))

/** A worker's flush of deferred writes may be what declares the table, and must not wait for itself. */
const withoutFlush = (deadline: Deadline): CallOptions => ({ ...deadline.limits(), ...FLUSHING })

export class Declarations {
  readonly #host: TableHost
  /** By the declaration in JSON: the attempt in progress, or `stored`. */
  readonly #states = new Map<string, Promise<void> | 'stored'>()

  constructor(host: TableHost) {
    this.#host = host
  }

  of(definition: ProposedTable): AwaitDeclaration {
    const name = JSON.stringify(definition.declaration)
    return (tenant, options) =>
      this.#states.get(name) === 'stored' ? undefined : this.#await(name, definition, tenant, options)
  }

  async list(options: CallOptions): Promise<readonly TableDeclaration[]> {
    const keys = indexedKeys(utf8(DECLARATIONS_PREFIX))
    return [...(await createScan(this.#host.client.range, keys, options, decode).all())]
  }

  /** Concurrent calls wait for one attempt. If that fails, perhaps by its own timeout, the next makes another. */
  async #await(
    name: string,
    definition: ProposedTable,
    tenant: string | undefined,
    options: CallOptions | undefined,
  ): Promise<void> {
    const { transactions } = this.#host
    const deadline = new Deadline(transactions, options)
    for (let state = this.#states.get(name); state !== undefined; state = this.#states.get(name)) {
      if (state === 'stored') return
      await deadline.race(state, () => notDeclared(definition))
    }
    if (this.#states.size >= MAX_REMEMBERED) this.#states.clear()
    // It is no write of the transaction function that happens to use the table first.
    const attempt = transactions.directCalls.unchecked(async () => this.#declare(definition, tenant, deadline))
    const settled = attempt.then(
      () => void this.#states.set(name, 'stored'),
      () => void this.#states.delete(name),
    )
    this.#states.set(name, settled)
    await settled
    await attempt
  }

  async #declare(definition: ProposedTable, tenant: string | undefined, deadline: Deadline): Promise<void> {
    const { table, declaration: own } = definition
    await retryConflicts<void>({ deadline, action: () => `declare the table ${own.name}` }, async () => {
      const stored = await this.#read(table, tenant, deadline)
      const known = stored?.declaration ?? {
        name: own.name,
        perTenant: own.perTenant,
        indexes: [],
        unique: [],
        search: [],
      }
      if (known.perTenant !== own.perTenant) throw otherTenancy(known)
      const addsMigrations = newMigrations(known, own).length > 0
      const addsLists = LISTS.some((list) => missingFrom(known[list], own[list]).length > 0)
      if (stored !== undefined && !addsLists && !addsMigrations) return undefined
      try {
        if (stored === undefined && (await this.#hasKeys(definition, deadline))) {
          if ((await this.#read(table, tenant, deadline)) !== undefined) return CONFLICT
          throw inOtherUse(own)
        }
        if (addsMigrations) await definition.rehearse(() => withoutFlush(deadline))
        return (await this.#extend(definition, known, stored?.modRevision ?? 0, deadline)) ? undefined : CONFLICT
      } catch (error) {
        if (!(error instanceof SkeinError) || error.code !== 'permission-denied') throw error
        const message = `the table ${own.name} is not yet declared with these options, which needs permission to read and write all keys`
        throw new SkeinError(failure('permission-denied', message), { cause: error })
      }
    })
  }

  async #read(table: string, tenant: string | undefined, deadline: Deadline): Promise<StoredDeclaration | undefined> {
    const key = fromLatin1(declarationKeyOf(table))
    // A tenant's user may read only its own keys. In a sharded space, permissions cover all, and the key has its own shard.
    const isByOwnKey = tenant === undefined || this.#host.snapshot !== undefined
    const keys: KeyInterval = isByOwnKey ? { key, rangeEnd: keyAfter(key) } : keysOfTable(table, tenant)
    const select = { ...NO_FILTER, table, goal: { type: 'declaration' } } as const
    const [result] = await this.#host.indexes.requests.select(keys, select, 0, withoutFlush(deadline))
    const kv = result?.kvs[0]
    return kv && { declaration: decode(kv), modRevision: kv.modRevision }
  }

  async #hasKeys({ table, declaration }: TableDefinition, deadline: Deadline): Promise<boolean> {
    const keys = keysOfTable(table, declaration.perTenant ? undefined : '')
    const order = { fields: [], isKeyDescending: false }
    const goal = { type: 'rows', order, after: undefined, limit: 1, sortedLimit: 1 } as const
    const results = await this.#host.indexes.requests.select(
      keys,
      { ...NO_FILTER, table, goal },
      0,
      withoutFlush(deadline),
    )
    return results.some(({ summary }) => summary.examined > 0)
  }

  /** Resolves with false if another client has changed the declaration meanwhile. */
  async #extend(
    { table, declaration: own }: TableDefinition,
    known: TableDeclaration,
    modRevision: number,
    deadline: Deadline,
  ): Promise<boolean> {
    const { client, indexes } = this.#host
    const [plain = [], unique = [], search = []] = LISTS.map((list) => missingFrom(known[list], own[list]))
    const migrations = [...(known.migrations ?? []), ...newMigrations(known, own)]
    const stamps = known.migrations === undefined && migrations.length > 0 ? [[STAMP_FIELD]] : []
    for (const fields of [...plain, ...search.map((texts) => [words(texts)]), ...stamps])
      await indexes.requests.create(indexOfTable(table, fields), deadline.limits())
    for (const fields of unique) await indexes.requests.constrain(indexOfTable(table, fields), deadline.limits())
    const sum = {
      ...known,
      indexes: [...known.indexes, ...plain],
      unique: [...known.unique, ...unique],
      search: [...known.search, ...search],
      ...(migrations.length > 0 && { migrations }),
    }
    const key = fromLatin1(declarationKeyOf(table))
    const success = [plainPut(key, utf8(JSON.stringify(sum)))]
    const request = { compare: [hasModRevision(key, modRevision)], success, failure: [] }
    return (await client.txn(request, deadline.limits())).succeeded
  }
}

/** A stamp counts migrations, so every release must list the same ones in the same order, as far as it knows them. */
function newMigrations({ name, migrations: known = [] }: TableDeclaration, own: TableDeclaration): readonly string[] {
  const { migrations = [] } = own
  const at = known.findIndex((other, position) => (migrations[position] ?? other) !== other)
  if (at < 0) return migrations.slice(known.length)
  return refuse(
    'invalid-request',
    `the table ${name} has the migration ${known[at]} where this client declares ${migrations[at]}`,
    `Declare these first, in this order: ${known.join(', ')}. One that is abandoned may return its record unchanged.`,
  )
}

function decode({ key, value }: KeyValue): TableDeclaration {
  const found: Partial<TableDeclaration> = parseIndexedRecord(value) ?? {}
  const hasLists = LISTS.every((list) => Array.isArray(found[list]) && found[list].every((one) => Array.isArray(one)))
  if (typeof found.name === 'string' && typeof found.perTenant === 'boolean' && hasLists)
    return found as TableDeclaration
  return refuse(
    'invalid-request',
    `the key ${JSON.stringify(text(key))} is reserved for a table, but has another value`,
  )
}

function otherTenancy({ name, perTenant }: TableDeclaration): SkeinError {
  const message = `the table ${name} is declared ${perTenant ? 'with' : 'without'} perTenant, which decides its keys and cannot change`
  return new SkeinError({
    ...failure('invalid-request', message),
    hint: 'Declare another table, and copy the records.',
  })
}

function inOtherUse({ name, perTenant }: TableDeclaration): SkeinError {
  const message = `cannot declare the table ${name}: keys under ~${perTenant ? 'TENANT' : ''}/~${name}/ are already in other use`
  const hint = `Choose another name. If they are its own records, restore its key under ${DECLARATIONS_PREFIX} too.`
  return new SkeinError({ ...failure('invalid-request', message), hint })
}

const notDeclared = ({ declaration }: TableDefinition): SkeinError =>
  new SkeinError({ ...failure('timed-out', `the table ${declaration.name} was not declared in time`), retryable: true })
