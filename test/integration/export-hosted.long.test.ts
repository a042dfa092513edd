/** `skein export postgresql` in a database that others administer: timeouts, privileges, constraints and poolers. */
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import { type CommandResult, runHere, untilTrue } from '../../src/cli/cli.testkit.ts'
import { connectPostgresql, type OpenPostgresql } from '../../src/cli/migration/drivers.ts'
import { type Client, Skein } from '../../src/index.ts'
import { exportPostgresql, type SqlConnection } from '../../src/ops/migration/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { named } from '../support/migration.testkit.ts'
import { missingPostgres, PASSWORD, type Postgres, startPostgres } from '../support/postgres.testkit.ts'
import { pause } from '../support/processes.testkit.ts'

const PATIENCE_MS = 120_000

type Following = { readonly lines: readonly string[]; readonly done: Promise<void>; stop(): Promise<void> }

describe('an export to a hosted database', { skip: missingPostgres() }, () => {
  let cluster: TestCluster
  let client: Client
  let postgres: Postgres
  let admin: OpenPostgresql
  before(async () => {
    ;[cluster, postgres] = await Promise.all([startCluster(1), startPostgres()])
    client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: PATIENCE_MS })
    admin = await connectPostgresql(postgres.url)
  })
  after(async () => {
    client?.close()
    await admin?.close()
    await Promise.all([cluster?.close(), postgres?.close()])
  })

  /** Creates a role with a schema of its own, and returns its URL. */
  async function role(name: string, ...settings: readonly string[]): Promise<string> {
    await admin.query(`CREATE ROLE ${name} LOGIN PASSWORD '${PASSWORD}'; CREATE SCHEMA AUTHORIZATION ${name}`)
    for (const setting of settings) await admin.query(`ALTER ROLE ${name} SET ${setting}`)
    return postgres.url.replace('//postgres:', `//${name}:`)
  }
  async function connected(t: TestContext, url: string): Promise<OpenPostgresql> {
    const sql = await connectPostgresql(url)
    t.after(() => sql.close())
    return sql
  }
  const once = (url: string, table: string, ...more: readonly string[]): Promise<CommandResult> => {
    const at = ['--endpoints', cluster.endpoints.join(), '--timeout', `${PATIENCE_MS}ms`]
    return runHere(['export', 'postgresql', `${table}/`, '--table', table, '--once', '--url', url, ...at, ...more])
  }
  const rows = async (table: string): Promise<string> =>
    (await admin.query(`SELECT key, value::text FROM ${table} ORDER BY key`))
      .map((row) => `${String(row['key'])}=${String(row['value'])}`)
      .join()
  const untilRows = (table: string, wanted: string): Promise<void> =>
    untilTrue(`${table} has ${wanted}`, async () => (await rows(table).catch(() => '')) === wanted)

  /** Follows the prefix `TABLE/`, and resolves once the export has synchronised or waits. */
  async function follow(t: TestContext, sql: SqlConnection, table: string): Promise<Following> {
    const lines: string[] = []
    const stopped = new AbortController()
    const done = exportPostgresql({
      client,
      sql,
      clock: { now: () => new Date(), sleep: pause },
      reporter: { problem: (item, why) => void lines.push(`${item}: ${why}`), notice: (line) => void lines.push(line) },
      space: 'default',
      prefix: `${table}/`,
      schema: undefined,
      table,
      mode: 'follow',
      overwrite: false,
      signal: stopped.signal,
      onSynced: ({ type }) => void lines.push(type),
    })
    const stop = (): Promise<void> => {
      stopped.abort()
      return done
    }
    t.after(() => stop().catch(() => undefined))
    await Promise.race([done, untilTrue('the export has started', () => lines.length > 0)])
    return { lines, done, stop }
  }

  test('a standby holds no snapshot, outlasts the timeouts of its role, and takes over', async (t) => {
    const timeouts = ['statement_timeout', 'lock_timeout', 'idle_session_timeout'].map((name) => `${name} = '3s'`)
    const url = await role('timed', ...timeouts)
    const active = await connectPostgresql(url)
    const first = await follow(t, active, 'waited')
    const waiting = await connected(t, url)
    const standby = await follow(t, waiting, 'waited')
    assert.match(standby.lines.join(), /waiting for another export/)
    await untilTrue('the standby is older than the timeouts, and has no snapshot', async () => {
      const query = `SELECT FROM pg_stat_activity WHERE pid = $1 AND backend_xmin IS NULL AND backend_start < now() - interval '4s'`
      return (await admin.query(query, [waiting.processId])).length === 1
    })
    await client.put('waited/a', '1')
    await untilRows('timed.waited', 'a=1')
    await first.stop()
    await active.close()
    await client.put('waited/b', '2')
    await untilRows('timed.waited', 'a=1,b=2')

    // A table of the same name in another schema has another lock.
    assert.equal((await once(await role('neighbour'), 'waited')).code, 0)
  })

  test('a transaction overrides the timeouts and the isolation level of its role', async () => {
    const timeouts = ['statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout']
    const url = await role(
      'strict',
      ...timeouts.map((name) => `${name} = '1min'`),
      `default_transaction_isolation = serializable`,
    )
    const settings = [...timeouts, 'transaction_isolation'].map((name) => `current_setting('${name}')`).join()
    await admin.query(`
      CREATE TABLE strict.slow (key text PRIMARY KEY, value jsonb, revision bigint, seen text DEFAULT concat_ws(' ', ${settings}));
      ALTER TABLE strict.slow OWNER TO strict`)
    await client.put('slow/a', '1')
    assert.equal((await once(url, 'slow')).code, 0)
    assert.deepEqual(await admin.query('SELECT seen FROM strict.slow'), [{ seen: '0 0 10min read committed' }])
  })

  test('a dry run fails where the export does, with the cause and a remedy', async () => {
    await client.put('denied/a', '1')
    const url = await role('limited')
    const both = async (why: RegExp, ...more: readonly string[]): Promise<void> => {
      for (const dryRun of [['--dry-run'], []]) {
        const ran = await once(url, 'denied', ...more, ...dryRun)
        assert.deepEqual([ran.code, why.test(ran.stderr)], [1, true], ran.stderr)
      }
    }
    await both(/does not exist.*Create the schema/s, '--schema', 'absent')
    await admin.query('CREATE SCHEMA closed; GRANT USAGE ON SCHEMA closed TO limited')
    await both(/permission denied for schema.*GRANT/s, '--schema', 'closed')
    await admin.query('CREATE TABLE limited.denied (key text, value jsonb, revision bigint)')
    await admin.query('GRANT SELECT ON limited.denied TO limited')
    await both(/needs a primary key|permission denied for table/)
    await admin.query('ALTER TABLE limited.denied ADD PRIMARY KEY (key)')
    await both(/permission denied for table.*GRANT/s)
    await admin.query(
      'GRANT ALL ON limited.denied TO limited; ALTER ROLE limited SET default_transaction_read_only = on',
    )
    await both(/read-only transaction.*primary/s)
  })

  test('a row that a constraint rejects or keeps is named, and the others are exported', async (t) => {
    await admin.query(`
      CREATE TABLE checked (key text PRIMARY KEY, value jsonb NOT NULL CHECK (value <> '0'), revision bigint);
      CREATE TABLE refers (key text REFERENCES checked DEFERRABLE INITIALLY DEFERRED)`)
    for (const key of ['gone', 'kept', 'later', 'zero']) await client.put(`checked/${key}`, '1')
    assert.equal((await once(postgres.url, 'checked')).code, 0)
    await admin.query(`INSERT INTO refers VALUES ('kept')`)
    await client.put('checked/zero', '0')
    for (const key of ['gone', 'kept']) await client.delete(`checked/${key}`)
    for (const [more, after1] of [
      [['--dry-run'], 'gone=1,kept=1,later=1,zero=1'],
      [[], 'kept=1,later=1'],
    ] as const) {
      const ran = await once(postgres.url, 'checked', ...more)
      assert.deepEqual([ran.code, named(ran), await rows('checked')], [1, ['checked/kept', 'checked/zero'], after1])
      assert.match(ran.stdout, /0 rows .*written, 2 deleted/)
    }
    const following = await follow(t, await connected(t, postgres.url), 'checked')
    await untilTrue('it follows', () => following.lines.includes('compared'))
    await client.put('checked/later', '0')
    await client.put('checked/new', '2')
    await untilRows('checked', 'kept=1,new=2')
  })

  /** Like transaction pooling: each transaction, and each statement outside one, runs in the next session. */
  async function pooled(t: TestContext, gate: () => Promise<void> = async () => undefined): Promise<SqlConnection> {
    const sessions = [await connected(t, postgres.url), await connected(t, postgres.url)] as const
    let turn = 0
    let isInTransaction = false
    return {
      processId: -1,
      async query(statement, values) {
        if (statement.startsWith('BEGIN')) await gate()
        if (!isInTransaction) turn++
        if (statement.startsWith('BEGIN')) isInTransaction = true
        if (statement === 'COMMIT' || statement === 'ROLLBACK') isInTransaction = false
        return sessions[turn % 2 === 0 ? 0 : 1].query(statement, values)
      },
    }
  }

  test('behind a pooler no lock stays, and a lagging export never writes an older value', async (t) => {
    await client.put('pooled/a', '1')
    let gate = Promise.resolve()
    let transactions = 0
    const slow = await follow(t, await pooled(t, () => gate.then(() => void transactions++)), 'pooled')
    const fast = await follow(t, await pooled(t), 'pooled')
    await admin.query(`
      CREATE TABLE writes (value text);
      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO writes VALUES (new.value); RETURN new; END $$;
      CREATE TRIGGER noted AFTER UPDATE ON pooled FOR EACH ROW EXECUTE FUNCTION note()`)
    let open = (): void => undefined
    gate = new Promise((resolve) => (open = resolve))
    for (const value of ['2', '3']) {
      await client.put('pooled/a', value)
      await untilRows('pooled', `a=${value}`)
    }
    await fast.stop()
    const passed = transactions
    open()
    await untilTrue('the lagging export goes on', () => transactions > passed)
    await client.put('pooled/a', '4')
    await untilRows('pooled', 'a=4')
    assert.deepEqual(await admin.query(`SELECT string_agg(value, '') AS all FROM writes`), [{ all: '234' }])

    // A failover to a replica that lacks the last commit.
    await admin.query(`DELETE FROM pooled; UPDATE copied SET revision = revision - 1 WHERE name = 'pooled'`)
    await client.put('pooled/b', '5')
    await untilRows('pooled', 'a=4,b=5')
    await slow.stop()
    assert.equal((await once(postgres.url, 'pooled')).code, 0)
  })
})
