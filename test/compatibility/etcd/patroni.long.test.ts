/**
 * Runs PostgreSQL with Debian's Patroni, which keeps the lock of the primary in Skein. If the primary dies, its standby
 * must take over with all data. One pair of databases uses the space `default`, and another pair uses a space of its
 * own, through the ports of that space.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { Database, missingDatabases } from './patroni.testkit.ts'

/** The lock of a primary that died lasts for 20 s. On a busy machine each database takes a while to be made. */
const PATIENCE_MS = 240_000

describe("PostgreSQL's primary", { skip: missingDatabases(), concurrency: true }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-patroni-'))
  // The databases may belong to another user.
  chmodSync(directory, 0o755)
  let cluster: TestCluster
  let ofSpace: readonly string[]
  before(async () => {
    ofSpace = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
    // Patroni may run as another user, and has no key.
    cluster = await startCluster(4, (place) => ({
      allowAnonymous: true,
      listenSpaces: { databases: ofSpace[place] ?? '' },
    }))
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
    await client.spaces.create('databases')
  })
  after(async () => {
    await cluster?.close()
    rmSync(directory, { recursive: true, force: true })
  })

  test('in the space default', async () => scenario('main', cluster.endpoints))
  test('in a space of its own', async () => scenario('other', ofSpace))

  async function scenario(scope: string, hosts: readonly string[]): Promise<void> {
    const [api1, api2, sql1, sql2] = (await freePorts(4)) as [number, number, number, number]
    const primary = new Database({ scope, name: `${scope}1`, directory, apiPort: api1, sqlPort: sql1, hosts })
    const standby = new Database({ scope, name: `${scope}2`, directory, apiPort: api2, sqlPort: sql2, hosts })
    const pair = [primary, standby]
    try {
      await primary.create()
      primary.start()
      await until(pair, async () => primary.takesWrites())
      standby.start()
      await primary.sql("CREATE TABLE kept AS SELECT 'before' AS value")
      await until(pair, async () => (await standby.sql('SELECT * FROM kept')) === 'before')
      await primary.kill()
      await until(pair, async () => standby.takesWrites())
      await standby.sql("INSERT INTO kept VALUES ('after')")
      assert.equal(await standby.sql('SELECT * FROM kept'), 'before\nafter')
    } finally {
      await Promise.all(pair.map((database) => database.kill()))
    }
  }
})

async function until(pair: readonly Database[], isTrue: () => Promise<boolean>): Promise<void> {
  const end = Date.now() + PATIENCE_MS
  while (!(await isTrue().catch(() => false))) {
    const said = (): string => pair.map(({ place, said: lines }) => `${place.name}:\n${lines}`).join('\n')
    if (Date.now() > end) throw new Error(`not true within ${PATIENCE_MS} ms: ${isTrue.toString()}\n${said()}`)
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
}
