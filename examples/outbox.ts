/**
 * The transactional outbox, for an application whose data stays in PostgreSQL. No transaction spans both systems, so a
 * job is first a row, which commits with the order. A relay then moves it to a queue, at least once, and the worker
 * ignores repeats. Needs the package `pg`, and creates four tables named example_* at DATABASE_URL.
 */
import pg from 'pg'
import { codecs, type JobQueue, Skein } from 'skein/client'
import { endpoints } from './endpoints.ts'

/** One connection, not a pool: a transaction's statements must share it. */
export type Database = Pick<InstanceType<typeof pg.Client>, 'query'>
export type Invoice = { readonly item: string }

export const SCHEMA = `
  CREATE TABLE IF NOT EXISTS example_orders (item text NOT NULL);
  CREATE TABLE IF NOT EXISTS example_invoices (item text NOT NULL);
  CREATE TABLE IF NOT EXISTS example_outbox (position bigserial PRIMARY KEY, id uuid NOT NULL, job jsonb NOT NULL);
  CREATE TABLE IF NOT EXISTS example_inbox (id uuid PRIMARY KEY, handled_at timestamptz NOT NULL DEFAULT now())`

export async function inTransaction<T>(database: Database, work: () => Promise<T>): Promise<T> {
  await database.query('BEGIN')
  try {
    const result = await work()
    await database.query('COMMIT')
    return result
  } catch (error) {
    // If the connection is lost, PostgreSQL rolls back by itself.
    await database.query('ROLLBACK').catch(() => undefined)
    throw error
  }
}

/** Call it in a transaction. The id is random, because a sequence repeats after a restore of the database. */
export async function placeOrder(database: Database, item: string): Promise<void> {
  await database.query('INSERT INTO example_orders VALUES ($1)', [item])
  const job: Invoice = { item }
  await database.query('INSERT INTO example_outbox (id, job) VALUES (gen_random_uuid(), $1)', [JSON.stringify(job)])
}

/**
 * Moves up to 100 jobs, and returns their number. Any number of relays may run. Rows are deleted, not read from a
 * cursor, which would skip one that commits after a row with a higher position.
 */
export async function relay(database: Database, queue: JobQueue<Invoice>): Promise<number> {
  return inTransaction(database, async () => {
    const { rows } = await database.query(
      'SELECT * FROM example_outbox ORDER BY position LIMIT 100 FOR UPDATE SKIP LOCKED',
    )
    await Promise.all(rows.map(async ({ id, job }) => queue.push(job as Invoice, { id: id as string })))
    await database.query('DELETE FROM example_outbox WHERE position = ANY($1)', [rows.map(({ position }) => position)])
    return rows.length
  })
}

/** A job's id deduplicates only until the job completes. So one statement records the id and has the effect. */
export async function writeInvoice(database: Database, id: string, { item }: Invoice): Promise<void> {
  await database.query(
    `WITH fresh AS (INSERT INTO example_inbox (id) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
     INSERT INTO example_invoices SELECT $2::text FROM fresh`,
    [id, item],
  )
}

async function main(connectionString: string | undefined): Promise<void> {
  if (!connectionString) throw new Error('set DATABASE_URL to a PostgreSQL in which the example may create tables')
  const database = new pg.Client({ connectionString })
  await database.connect()
  await database.query(SCHEMA)
  await using client = Skein.connect({ endpoints })
  const queue = client.queue('example-invoices', codecs.json<Invoice>())

  for (const item of ['book', 'lamp']) await inTransaction(database, async () => placeOrder(database, item))
  // An application runs the relay for ever: it pauses after an empty round or an error.
  while ((await relay(database, queue)) > 0) continue
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    await writeInvoice(database, job.id, job.value)
    await job.complete()
    console.log(`invoice for the ${job.value.item}`)
  }
  await database.end()
}

if (process.argv[1]?.endsWith('outbox.js') === true) await main(process.env['DATABASE_URL'])
