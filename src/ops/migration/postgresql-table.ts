/**
 * The SQL of an export: a table `(key text, value jsonb, revision bigint)`, and its checkpoint in the table `copied`.
 * Values reach PostgreSQL as the JSON text that Skein stores, so numbers keep all their digits.
 */
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { RemoteError, type SqlConnection } from './types.ts'

export type Row = { readonly key: string; readonly json: string | null; readonly revision: number }
type OnKept = (key: string, reason: string) => void
export type Checkpoint = { readonly origin: string; readonly revision: number }

/**
 * Row count and sum of revisions, equal for a table and the keys it mirrors. Detects a truncated table or a restored
 * cluster.
 */
export type Fingerprint = { readonly rows: number; readonly revisionSum: bigint }

const CHECKPOINTS = 'copied'
const SEEN = 'skein_seen_keys'
/** Table names that the export rejects, because its own temporary tables and subqueries would shadow them. */
const RESERVED: readonly string[] = [SEEN, 'skein_rows', 'skein_seen']
/** PostgreSQL silently truncates longer identifiers. */
const MAX_IDENTIFIER_BYTES = 63
const COLUMNS = '(key text PRIMARY KEY, value jsonb, revision bigint NOT NULL)'
/** A statement's values are one string in the driver, and one allocation in the server. */
const MAX_BATCH = { items: 10_000, chars: 8_388_608 } as const
/**
 * The SQLSTATEs that one row can cause: a data exception, a constraint that the user has added, a program limit, and an
 * exception of a trigger.
 */
const BAD_ROW = /^(?:22|23|54|P0001)/

/** Longer than any table's name. */
const identityRowOf = (table: string): string => `${table.padEnd(MAX_IDENTIFIER_BYTES)} (cluster identity)`

export class PostgresqlTable {
  readonly #sql: SqlConnection
  readonly #name: string
  readonly #checkpoints: string
  readonly #table: string

  constructor(sql: SqlConnection, schema: string | undefined, name: string) {
    if (name === CHECKPOINTS || RESERVED.includes(name))
      throw new SkeinError(failure('usage', `the table name ${name} is reserved for the export’s own bookkeeping`))
    const qualifier = schema === undefined ? '' : `${identifier(schema)}.`
    this.#sql = sql
    this.#name = name
    this.#table = qualifier + identifier(name)
    this.#checkpoints = qualifier + CHECKPOINTS
  }

  /** The table as statements name it. */
  get quoted(): string {
    return this.#table
  }

  /** Creates the missing tables, inside a transaction. */
  async create(): Promise<void> {
    // Avoid CREATE TABLE IF NOT EXISTS, which needs the privilege to create tables even if the table exists.
    if (!(await this.#exists(this.#table))) await this.#sql.query(`CREATE TABLE ${this.#table} ${COLUMNS}`)
    if (await this.#exists(this.#checkpoints)) return
    // Exports to different tables would race to create the shared one.
    await this.#sql.query('SELECT pg_advisory_xact_lock(hashtext($1))', [CHECKPOINTS])
    await this.#sql.query(
      `CREATE TABLE IF NOT EXISTS ${this.#checkpoints} (name text PRIMARY KEY, cluster text NOT NULL, revision bigint NOT NULL)`,
    )
  }

  async checkpoint(): Promise<Checkpoint | undefined> {
    const [row] = await this.#sql.query(`SELECT cluster, revision FROM ${this.#checkpoints} WHERE name = $1`, [
      this.#name,
    ])
    return row && { origin: String(row['cluster']), revision: Number(row['revision']) }
  }

  saveCheckpoint(checkpoint: Checkpoint): Promise<void> {
    return this.#save(this.#name, checkpoint)
  }

  async #save(name: string, { origin, revision }: Checkpoint): Promise<void> {
    await this.#sql.query(
      `INSERT INTO ${this.#checkpoints} (name, cluster, revision) VALUES ($1, $2, $3)
       ON CONFLICT (name) DO UPDATE SET cluster = excluded.cluster, revision = excluded.revision`,
      [name, origin, revision],
    )
  }

  /**
   * The identity of the cluster that the table mirrors. It has a row of its own, because released versions compare the
   * origin whole. Undefined if one of them has since given the table another origin.
   */
  async identity(origin: string): Promise<string | undefined> {
    const [row] = await this.#sql.query(`SELECT cluster FROM ${this.#checkpoints} WHERE name = $1`, [
      identityRowOf(this.#name),
    ])
    const [, identity, identityOrigin] = /^(\S+) (.*)$/s.exec(String(row?.['cluster'])) ?? []
    return identityOrigin === origin ? identity : undefined
  }

  async saveIdentity(origin: string, identity: string | undefined): Promise<void> {
    await this.#save(identityRowOf(this.#name), {
      origin: identity === undefined ? '' : `${identity} ${origin}`,
      revision: 0,
    })
  }

  /** The number of keys that the current comparison has seen. */
  countSeen(): Promise<number> {
    return this.#count(`SELECT count(*) FROM pg_temp.${SEEN}`, [])
  }

  async fingerprint(): Promise<Fingerprint> {
    const [row] = await this.#sql.query(
      `SELECT count(*) AS rows, coalesce(sum(revision), 0) AS sum FROM ${this.#table}`,
    )
    return { rows: Number(row?.['rows']), revisionSum: BigInt(String(row?.['sum'])) }
  }

  /**
   * Starts a full sync, inside a transaction: creates the temporary table of keys seen in Skein, whose rows
   * `deleteUnseen` keeps.
   */
  async beginComparison(): Promise<void> {
    await this.#sql.query(`CREATE TEMPORARY TABLE ${SEEN} (key text) ON COMMIT DROP`)
  }

  /**
   * Upserts the rows that differ from the table, and resolves with their count. Rows that PostgreSQL rejects go to
   * `onRejected`.
   */
  async upsert(
    rows: readonly Row[],
    markSeen: boolean,
    onRejected: (row: Row, reason: string) => void,
  ): Promise<number> {
    const statement = `
      WITH skein_rows AS (
        SELECT key, value::jsonb, revision FROM unnest($1::text[], $2::text[], $3::bigint[]) AS given (key, value, revision)
      ), ${markSeen ? `skein_seen AS (INSERT INTO pg_temp.${SEEN} SELECT key FROM skein_rows),` : ''}
      written AS (
        INSERT INTO ${this.#table} AS stored (key, value, revision) SELECT * FROM skein_rows
        ON CONFLICT (key) DO UPDATE SET value = excluded.value, revision = excluded.revision
        WHERE (stored.value, stored.revision) IS DISTINCT FROM (excluded.value, excluded.revision) RETURNING 1
      )
      SELECT count(*) FROM written`
    const columns = (subset: readonly Row[]): unknown[] => [
      subset.map(({ key }) => key),
      subset.map(({ json }) => json),
      subset.map(({ revision }) => revision),
    ]
    let written = 0
    for (const batch of batchesOf(rows, ({ key, json }) => key.length + (json?.length ?? 0)))
      written += await this.#bisect(
        batch,
        (subset) => this.#count(statement, columns(subset)),
        (row, { message }) => onRejected(row, message),
      )
    return written
  }

  /** Deletes rows, and resolves with their count. Those that a foreign key or a trigger keeps go to `onKept`. */
  async delete(keys: readonly string[], onKept: OnKept): Promise<number> {
    const statement = `WITH gone AS (DELETE FROM ${this.#table} WHERE key = ANY($1::text[]) RETURNING 1) SELECT count(*) FROM gone`
    let deleted = 0
    for (const batch of batchesOf(keys, ({ length }) => length))
      deleted += await this.#bisect(
        batch,
        (subset) => this.#count(statement, [subset]),
        // A key that the database's encoding cannot represent has no row to delete.
        (key, { code, message }) => (code.startsWith('22') ? undefined : onKept(key, message)),
      )
    return deleted
  }

  /** Deletes the rows whose keys the full sync did not find in Skein, like `delete`. */
  async deleteUnseen(onKept: OnKept): Promise<number> {
    await this.#sql.query(`ANALYZE pg_temp.${SEEN}`)
    // NOT EXISTS is planned as an anti-join. NOT IN is quadratic once the keys exceed work_mem.
    const unseen = `FROM ${this.#table} AS stored WHERE NOT EXISTS (SELECT FROM pg_temp.${SEEN} AS seen WHERE seen.key = stored.key)`
    const bulkDelete = await this.#attempt(() =>
      this.#count(`WITH gone AS (DELETE ${unseen} RETURNING 1) SELECT count(*) FROM gone`),
    )
    if (!(bulkDelete instanceof RemoteError)) return bulkDelete

    await this.#sql.query(`DECLARE skein_unseen NO SCROLL CURSOR FOR SELECT key ${unseen}`)
    for (let deleted = 0; ;) {
      const rows = await this.#sql.query(`FETCH ${MAX_BATCH.items} FROM skein_unseen`)
      if (rows.length === 0) return this.#sql.query('CLOSE skein_unseen').then(() => deleted)
      deleted += await this.delete(
        rows.map((row) => String(row['key'])),
        onKept,
      )
    }
  }

  /**
   * Runs a statement on a batch. If PostgreSQL rejects it, bisects the batch to isolate the bad items and write the
   * others.
   */
  async #bisect<T>(
    items: readonly T[],
    run: (subset: readonly T[]) => Promise<number>,
    onRejected: (item: T, error: RemoteError) => void,
  ): Promise<number> {
    const [first] = items
    if (first === undefined) return 0
    const outcome = await this.#attempt(() => run(items))
    if (!(outcome instanceof RemoteError)) return outcome
    if (items.length === 1) {
      onRejected(first, outcome)
      return 0
    }
    const half = Math.ceil(items.length / 2)
    return (
      (await this.#bisect(items.slice(0, half), run, onRejected)) +
      (await this.#bisect(items.slice(half), run, onRejected))
    )
  }

  /** Runs a statement in a savepoint. Resolves with the error if a row has caused it, and the transaction goes on. */
  async #attempt(run: () => Promise<number>): Promise<number | RemoteError> {
    await this.#sql.query('SAVEPOINT batch')
    try {
      const count = await run()
      await this.#sql.query('RELEASE batch')
      return count
    } catch (error) {
      if (!(error instanceof RemoteError) || !BAD_ROW.test(error.code)) throw error
      await this.#sql.query('ROLLBACK TO batch; RELEASE batch')
      return error
    }
  }

  async #count(statement: string, values?: readonly unknown[]): Promise<number> {
    return Number((await this.#sql.query(statement, values))[0]?.['count'] ?? 0)
  }

  async #exists(table: string): Promise<boolean> {
    return (await this.#sql.query('SELECT to_regclass($1) IS NOT NULL AS found', [table]))[0]?.['found'] === true
  }
}

function* batchesOf<T>(items: readonly T[], charsOf: (item: T) => number): Generator<readonly T[]> {
  let batch: T[] = []
  let chars = 0
  for (const item of items) {
    batch.push(item)
    chars += charsOf(item)
    if (batch.length < MAX_BATCH.items && chars < MAX_BATCH.chars) continue
    yield batch
    batch = []
    chars = 0
  }
  yield batch
}

function identifier(name: string): string {
  if (name === '' || name.includes('\0') || utf8(name).length > MAX_IDENTIFIER_BYTES)
    throw new SkeinError(
      failure(
        'usage',
        `a PostgreSQL table or schema name must have 1 to ${MAX_IDENTIFIER_BYTES} bytes, not ${JSON.stringify(name)}`,
      ),
    )
  return `"${name.replaceAll('"', '""')}"`
}
