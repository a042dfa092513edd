/**
 * Runs the PostgreSQL export example and kills it at random times under writes. The table must end up equal to the
 * space. PostgreSQL records each written row, so duplicates are detected.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, describe, test } from 'node:test'
import { codecs, Skein } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missingPostgres, type Postgres, psql, startPostgres } from '../support/postgres.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { repository } from '../architecture/sources.ts'

const KILLS = 6
const PATIENCE_MS = 120_000
/** Creates the table as the exporter would. */
const NOTES = `
  CREATE TABLE orders (key text PRIMARY KEY, value jsonb, revision bigint NOT NULL);
  CREATE TABLE notes (key text, revision bigint);
  CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO notes VALUES (new.key, new.revision); RETURN new; END $$;
  CREATE TRIGGER noted AFTER INSERT OR UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION note()`

const missingClient = (): string | false => {
  try {
    import.meta.resolve('pg')
    return false
  } catch {
    if (process.env['CI'] === 'true') throw new Error('the package pg is not installed, and CI=true: run npm ci')
    return 'the package pg is not installed: run npm ci'
  }
}

describe('a copy in PostgreSQL', { skip: missingPostgres() || missingClient() }, () => {
  let cluster: TestCluster
  let postgres: Postgres
  before(async () => {
    ;[cluster, postgres] = await Promise.all([startCluster(1), startPostgres()])
  })
  after(() => Promise.all([cluster?.close(), postgres?.close()]))

  /** Starts the program, and resolves with its first line that `wanted` matches. */
  async function start(wanted: RegExp = /./): Promise<{ readonly child: ChildProcess; readonly said: string }> {
    const env = { ...process.env, SKEIN_ENDPOINTS: cluster.endpoints.join(','), DATABASE_URL: postgres.url }
    const script = join(repository(), 'dist/examples/to-postgresql.js')
    const child = spawn(process.execPath, [script], { env, stdio: ['ignore', 'pipe', 'inherit'] })
    for await (const said of createInterface(child.stdout)) if (wanted.test(said)) return { child, said }
    throw new Error(`the program has ended before it said ${wanted}`)
  }
  const end = async (child: ChildProcess): Promise<void> => {
    const exit = once(child, 'exit')
    child.kill('SIGKILL')
    await exit
  }

  test('loses and duplicates nothing when killed, and resyncs fully after compaction', async () => {
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: PATIENCE_MS })
    const orders = client.with({ codec: codecs.json(), prefix: 'orders/' })
    await psql(postgres.url, NOTES)
    const stop = new AbortController()
    const pick = (of: number): number => Math.floor(Math.random() * of)
    const write = async (): Promise<void> => {
      for (let i = 0; !stop.signal.aborted; i++) {
        const key = `${pick(200)}`
        if (pick(4) === 0) await orders.delete(key)
        // Also texts that PostgreSQL cannot store as they are.
        else await orders.put(key, { i, by: pick(50) === 0 ? 'a\0b\uD83D' : String.raw`ann \u0000` })
        await pause(pick(10))
      }
    }
    const writing = Promise.all([write(), write(), write()])
    const equal = async (): Promise<void> => {
      const wanted = (await orders.scan().all()).map(({ key, modRevision }) => `${key}|${modRevision}`).toSorted()
      const rows = `SELECT key, revision FROM orders`
      const limit = Date.now() + PATIENCE_MS
      for (;;) {
        const found = (await psql(postgres.url, rows)).split('\n').filter(Boolean).toSorted()
        if (Date.now() > limit) assert.deepEqual(found, wanted)
        if (found.join() === wanted.join()) return
        await pause(100)
      }
    }
    const started: string[] = []
    for (let i = 0; i < KILLS; i++) {
      const { child, said } = await start()
      started.push(said)
      await pause(pick(700))
      await end(child)
    }
    stop.abort()
    await writing
    const last = await start()
    started.push(last.said)
    await equal()
    await end(last.child)
    assert.match(started[0] ?? '', /^has compared everything at revision \d+$/)
    for (const said of started.slice(1)) assert.match(said, /^goes on at revision \d+$/)
    const twice = 'SELECT key, revision, count(*) FROM notes GROUP BY key, revision HAVING count(*) > 1'
    assert.equal(await psql(postgres.url, twice), '')
    assert.ok(Number(await psql(postgres.url, 'SELECT count(*) FROM notes')) > 100)

    // While the exporter is down, orders change, one value is not JSON, and the history is compacted.
    await orders.deleteRange({ prefix: '1' })
    await orders.put('new', { by: 'eve' })
    const { revision } = await client.put('orders/odd', 'no JSON')
    await client.compact(revision)
    const again = await start(/^has compared everything/)
    await equal()
    assert.equal(await psql(postgres.url, `SELECT value IS NULL FROM orders WHERE key = 'odd'`), 't')
    assert.equal(await psql(postgres.url, twice), '')
    await end(again.child)
  })
})
