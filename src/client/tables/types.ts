/** The public types of tables. */
import type { TableDeclaration } from '../../protocol/wire/index.ts'
import type { Following, FollowOptions } from '../base/following.ts'
import type { StandardSchema } from '../base/standard-schema.ts'
import type { BoundValue, FieldRange, OneOf } from '../keys/indexes/operators.ts'
import type { BestOptions, IndexedPath, IndexField, IndexValue, PageOptions } from '../keys/indexes/types.ts'
import type { Operation } from '../keys/operation.ts'
import type { TxRecords, TxTable } from '../keys/transact/types.ts'
import type { CallOptions } from '../rpc/index.ts'

/** A record as a table returns it. */
export type TableRecord<T> = T & {
  /** Unique within its table and tenant. */
  readonly id: string
}

/** A record as `acrossTenants` returns it. */
export type TenantRecord<T> = TableRecord<T> & {
  /** The tenant that it belongs to. */
  readonly tenant: string
}

/** `T` with `never` for whatever JSON cannot hold. `Allowed` is what a schema converts. */
export type Storable<T, Allowed = never> = unknown extends T
  ? T
  : T extends string | number | boolean | null | undefined | Allowed
    ? T
    : T extends bigint | symbol | Date | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | ArrayBufferView
      ? never
      : T extends (...args: never[]) => unknown
        ? never
        : { [Name in keyof T]: Storable<T[Name], Allowed> }

/** What `insert` and `put` take. */
export type NewRecord<Input> = (Input extends unknown
  ? { [Name in keyof Input as Name extends 'id' ? never : Name]: Input[Name] }
  : never) & {
  /** Default: the argument of `put`, or else one that the client draws. */
  readonly id?: string
}

/** What a schema accepts, where fields with a default are optional. */
export type SchemaInput<Schema> = Schema extends { readonly '~standard': { readonly types?: infer Types } }
  ? [NonNullable<Types>] extends [{ readonly input: infer Input }]
    ? Input
    : SchemaOutput<Schema>
  : SchemaOutput<Schema>

/** What a schema returns. */
export type SchemaOutput<Schema> = Schema extends StandardSchema<infer T> ? T : never

/** A path of a record, such as `status`, `total.cents` or `tags[]`, perhaps inside `lower`. */
export type TableField<T> = `${'' | '[lower]'}${IndexField<T>}`

/** The paths that have one value, by which records are ordered and grouped. */
export type ScalarField<T> = Exclude<TableField<T>, `${string}[]`>

/** The paths that have numbers. */
export type NumberField<T> =
  string extends IndexField<T>
    ? string
    : {
        [Field in Exclude<IndexField<T>, `${string}[]`>]: NonNullable<IndexValue<T, Field>> extends number
          ? Field
          : never
      }[Exclude<IndexField<T>, `${string}[]`>]

/** For any fields, a value, `oneOf` or bounds. `null` also matches a missing field, and `tags[]` matches by any element. */
export type TableConditions<T> = {
  readonly [Field in TableField<T>]?:
    | IndexValue<T, IndexedPath<Field>>
    | OneOf<IndexValue<T, IndexedPath<Field>>>
    | FieldRange<BoundValue<IndexValue<T, IndexedPath<Field>>>>
}

/** A record as JSON has it, where a date is a string. */
export type StoredRecord<T> = T extends Date
  ? string
  : T extends object
    ? { [Name in keyof T]: StoredRecord<T[Name]> }
    : T

/** A change of the shape of a table's records. Reads, queries and writes all see its result. */
export type TableMigration<T, Found = TableRecord<T>> = {
  /** It is stored, so every later release lists it in the same place. */
  readonly name: string
  /** The record's own fields that it may add, change or remove. Only queries of these wait for it. */
  readonly fields: readonly string[]
  /** Returns the new record. It must be pure and idempotent. `old` may lack what this and later migrations add. */
  readonly up: (old: StoredRecord<Found>) => Partial<StoredRecord<T>>
}

/** What `client.table` declares. */
export type TableOptions<T, Found = TableRecord<T>> = {
  /** Lists of fields, such as `[['status', 'issued']]`. They make queries faster, and change no result. Default: none. */
  readonly indexes?: readonly (readonly NoInfer<TableField<T>>[])[]
  /** Lists of fields whose values no two records of one tenant may share, whichever client writes them. Default: none. */
  readonly unique?: readonly (readonly NoInfer<TableField<T>>[])[]
  /** The fields whose words `search` finds. The first counts most in `best`. Default: none. */
  readonly search?: readonly NoInfer<IndexField<T>>[]
  /** All migrations that the table has ever had, oldest first. Default: none. */
  readonly migrations?: readonly NoInfer<TableMigration<T, Found>>[]
}

/** Which page of a table's query to read. */
export type TablePageOptions = Omit<PageOptions, 'reverse'>

/** Some records, as they were at one revision. */
export type TablePage<Found> = {
  /** The records. A page also ends after 4 MiB. */
  readonly records: readonly Found[]
  /** The cursor of the next page, or undefined on the last. It never expires. */
  readonly next: string | undefined
  /** The number of all matches, with the option `count`. */
  readonly count?: number
  /** The revision that was read, or 0 for a snapshot of a sharded space. */
  readonly revision: number
}

/** All matches of a query, at one revision. Each loop reads them again. `timeoutMs` applies to each request. */
export interface TableScan<Found> extends AsyncIterable<Found> {
  /** Reads everything into one array. */
  all(): Promise<Found[]>
}

/** What `aggregate` computes. */
export type Aggregation<By, Sum, Min, Max> = {
  /** The fields whose values make a group. Default: all matches are one group. */
  readonly by?: readonly By[]
  /** Fields with numbers to add up. Default: none. */
  readonly sum?: readonly Sum[]
  /** Fields whose least value is wanted. Default: none. */
  readonly min?: readonly Min[]
  /** Fields whose greatest value is wanted. Default: none. */
  readonly max?: readonly Max[]
}

/** Some fields of a record as they are stored, where a date is a string. */
export type StoredFields<T, Fields extends string, Otherwise = never> = {
  readonly [Field in Fields as IndexedPath<Field>]:
    | Exclude<IndexValue<T, IndexedPath<Field>>, Date>
    | (Date extends IndexValue<T, IndexedPath<Field>> ? string : never)
    | Otherwise
}

/** One result of `aggregate`: the values of `by`, and what was computed for them. */
export type TableGroup<T, By extends string, Sum extends string, Min extends string, Max extends string> = StoredFields<
  T,
  By
> & {
  /** How many records the group has. */
  readonly count: number
} & ([Sum] extends [never] ? unknown : { readonly sum: { readonly [Field in Sum]: number } }) &
  ([Min] extends [never] ? unknown : { readonly min: StoredFields<T, Min, null> }) &
  ([Max] extends [never] ? unknown : { readonly max: StoredFields<T, Max, null> })

/** How the servers have answered a page. */
export type QueryExplanation = {
  /** The fields of the index that has served, or undefined if the records were read by id. */
  readonly index: readonly string[] | undefined
  /** Whether they came in the query's order. If not, every page reads all matches. */
  readonly isOrdered: boolean
  /** How many records were read. */
  readonly examined: number
}

/** For fields that hold ids, the tables of those ids. */
export type Includes<T> = {
  readonly [Field in keyof T as NonNullable<T[Field]> extends string ? Exclude<Field, 'id'> : never]?:
    | TxTable<unknown>
    | { of(tenant: string): TxTable<unknown> }
}

/** A record with other records in place of their ids. One that does not exist is undefined. */
export type WithIncluded<Found, Tables> = {
  [Field in keyof Found]: Field extends keyof Tables
    ? | (Tables[Field] extends TxTable<infer Other> | { of(tenant: string): TxTable<infer Other> } ? Other : never)
      | undefined
    : Found[Field]
}

/** The records that match some conditions. It is immutable, and makes no request until it is read. Reads are linearizable. */
export interface TableQuery<T, Found = T> extends TxRecords<Found> {
  /**
   * Adds conditions, which must all hold.
   *
   * ```ts
   * const large = invoices.where({ status: 'open', total: gte(100) })
   * ```
   */
  where(conditions: TableConditions<T>): TableQuery<T, Found>
  /** Orders by a field. Each further call breaks the ties of the earlier ones, and the id breaks the last. */
  orderBy(field: ScalarField<T>, direction?: 'asc' | 'desc'): TableQuery<T, Found>
  /** Keeps the records that have all words of a text in the table's `search` fields, the last as a prefix. */
  search(text: string): TableQuery<T, Found>
  /** Replaces ids with their records, which are read at the same revision. A table with tenants gives the record's own tenant's. */
  include<const Tables extends Includes<T>>(
    tables: Tables & Record<Exclude<keyof Tables, keyof Includes<T>>, never>,
  ): TableQuery<T, WithIncluded<Found, Tables>>
  /** Reads one page. */
  page(options?: TablePageOptions & CallOptions): Promise<TablePage<Found>>
  /** Reads the first match, or resolves with undefined. */
  first(options?: CallOptions): Promise<Found | undefined>
  /** Counts the matches. */
  count(options?: CallOptions): Promise<number>
  /** Reads all matches at one revision. Rejects with `compacted` if that is compacted meanwhile. */
  scan(options?: CallOptions): TableScan<Found>
  /**
   * Counts and sums the matches by group, in the server. The groups are in ascending order.
   *
   * ```ts
   * const months = await invoices.where({ status: 'paid' }).aggregate({ by: ['month'], sum: ['total'] })
   * ```
   */
  aggregate<
    const By extends ScalarField<T> = never,
    const Sum extends NumberField<T> & string = never,
    const Min extends ScalarField<T> = never,
    const Max extends ScalarField<T> = never,
  >(
    aggregation: Aggregation<By, Sum, Min, Max>,
    options?: CallOptions,
  ): Promise<TableGroup<T, NoInfer<By>, NoInfer<Sum>, NoInfer<Min>, NoInfer<Max>>[]>
  /** After `search`: reads the most relevant of one tenant's last 200 matches, as `Search.best` does. */
  best(options?: BestOptions & CallOptions): Promise<Found[]>
  /** Reads a page, and reports how. */
  explain(options?: Omit<TablePageOptions, 'count'> & CallOptions): Promise<QueryExplanation>
  /** A live query: yields the page, and again whenever it changes, as `Query.follow` does. It takes no `include`. */
  follow(options?: TablePageOptions & FollowOptions & Pick<CallOptions, 'signal'>): Following<TablePage<Found>>
}

/** The call that stores what a table's declaration asks for. */
export interface TableMigrations {
  /**
   * Resolves once the table's constraints are in force, and all stored records have passed through its migrations.
   * Rejects with the ids of records that cannot. It has no timeout by default, and `skein.start()` calls it by itself.
   *
   * ```ts
   * await invoices.migrated()
   * ```
   */
  migrated(options?: CallOptions): Promise<void>
}

/** A table's builders of operations, for `tx.do`, `txn` and the commit of a job. */
export interface TableOperations<Input> {
  /** Adds a record, whose `id` the operation has at once. If that exists, the commit rejects with `already-exists`. */
  insert(record: NewRecord<Input>): Operation<string> & { readonly id: string }
  /** Adds or replaces a record. */
  put(id: string, record: NewRecord<Input>): Operation<void>
  /** Deletes a record, and gives false if there was none. */
  delete(id: string): Operation<boolean>
}

/** The records of a table without tenants, or of one tenant. As a query, it matches them all in the order of their ids. */
export interface Table<T, Input = Storable<T>>
  extends TableQuery<TableRecord<T>>, TxTable<TableRecord<T>>, TableMigrations {
  /** Reads a record, or resolves with undefined. */
  get(id: string, options?: CallOptions): Promise<TableRecord<T> | undefined>
  /** Adds a record, and resolves with its id. Rejects with `already-exists` if it has an `id` that exists. */
  insert(record: NewRecord<Input>, options?: CallOptions): Promise<string>
  /**
   * Validates all records, adds them in order and in batches, and resolves with their ids. It is not atomic: an error's
   * `details.done` says how many were added.
   */
  insertMany(records: Iterable<NewRecord<Input>>, options?: CallOptions): Promise<string[]>
  /** Adds or replaces a record. */
  put(id: string, record: NewRecord<Input>, options?: CallOptions): Promise<void>
  /**
   * Atomically changes the given fields, except those that are undefined, and resolves with the record. A function may run
   * several times. Rejects with `not-found` if there is no such record.
   *
   * ```ts
   * await invoices.patch('7', (invoice) => ({ total: invoice.total + 10 }))
   * ```
   */
  patch(
    id: string,
    changes: Partial<NewRecord<Input>> | ((record: TableRecord<T>) => Partial<NewRecord<Input>>),
    options?: CallOptions,
  ): Promise<TableRecord<T>>
  /** Deletes a record. Resolves with false if there was none. */
  delete(id: string, options?: CallOptions): Promise<boolean>
  /** Builds the operations of transactions. */
  readonly op: TableOperations<Input>
}

/** A table with `perTenant`. It has no records but its tenants', so a forgotten tenant does not compile. */
export interface PerTenantTable<T, Input = Storable<T>> extends TableMigrations {
  /** Returns one tenant's records. Any string that is not empty names a tenant. */
  of(tenant: string): Table<T, Input>
  /** Returns the query of all tenants' records, in which `tenant` is a field. */
  acrossTenants(): TableQuery<TenantRecord<T>>
}

/** One tenant of all tables with `perTenant`. */
export interface Tenant {
  /** What the keys of its records begin with. A role that may read and write this prefix can use its tables. */
  readonly prefix: string
  /**
   * Deletes its records in all tables, and waits until they are gone: by default without a limit. From its first commit
   * they are hidden, and writes reject with `precondition-failed` until `reopen`. The servers finish even if the caller does not.
   */
  delete(options?: CallOptions): Promise<void>
  /** Lets a deleted tenant's name take records again. It first waits for a deletion in progress. */
  reopen(options?: CallOptions): Promise<void>
}

/** The calls for tables. Experimental. */
export interface TableCalls {
  /**
   * Declares a table whose records a Standard Schema validates. Its first use stores the declaration and creates its indexes.
   *
   * ```ts
   * const Invoice = z.object({ status: z.string(), total: z.number() })
   * const invoices = client.table('invoices', { schema: Invoice, perTenant: true, indexes: [['status']] })
   * const id = await invoices.of('acme').insert({ status: 'open', total: 120 })
   * ```
   */
  table<Schema extends StandardSchema<object>>(
    name: string,
    options: TableOptions<SchemaOutput<Schema>, TenantRecord<SchemaOutput<Schema>>> & {
      readonly schema: Schema
      readonly perTenant: true
    },
  ): PerTenantTable<SchemaOutput<Schema>, Storable<SchemaInput<Schema>, Date>>
  /** The same without tenants. */
  table<Schema extends StandardSchema<object>>(
    name: string,
    options: TableOptions<SchemaOutput<Schema>> & { readonly schema: Schema; readonly perTenant?: false },
  ): Table<SchemaOutput<Schema>, Storable<SchemaInput<Schema>, Date>>
  /** The same with a type, which nothing checks at run time. */
  table<T = Record<string, unknown>>(
    name: string,
    options: TableOptions<T, TenantRecord<T>> & { readonly schema?: undefined; readonly perTenant: true },
  ): PerTenantTable<T>
  /** The same with a type, and without tenants. */
  table<T = Record<string, unknown>>(
    name: string,
    options?: TableOptions<T> & { readonly schema?: undefined; readonly perTenant?: false },
  ): Table<T>
  /** Lists the stored declarations, by name. */
  tables(options?: CallOptions): Promise<readonly TableDeclaration[]>
  /**
   * Deletes a table with its records and indexes, in batches, and resolves with false if there is none. From its first
   * commit, the table takes no writes. An interrupted drop finishes when it is repeated.
   */
  dropTable(name: string, options?: CallOptions): Promise<boolean>
  /** Returns a tenant, without a request. */
  tenant(name: string): Tenant
}
