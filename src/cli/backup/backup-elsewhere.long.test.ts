/** A backup must include the latest writes even if the first server asked lags. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Client, SnapshotPart } from '../../client/index.ts'
import { stateOf } from '../../ops/backup/index.ts'
import { saveFile } from '../../ops/node/backup/index.ts'
import { freePortRange, startCluster, temporaryDirectory } from '../cli.testkit.ts'
import { DATA_OPTIONS, withWorld } from '../client-session.ts'
import { parseOptions } from '../options.ts'
import type { Output } from '../output.ts'
import { sourceOptions } from './sources.ts'

async function partsOf(parts: AsyncIterable<SnapshotPart>): Promise<readonly SnapshotPart[]> {
  const all: SnapshotPart[] = []
  for await (const part of parts) all.push(part)
  return all
}

async function* again(parts: readonly SnapshotPart[]): AsyncGenerator<SnapshotPart> {
  for (const part of parts) yield Promise.resolve(part)
}

/** Wraps a client so that the default server, and those in `late`, return the stale snapshot `old`. */
function behind(client: Client, old: readonly SnapshotPart[], late: readonly string[]): Client {
  const maintenance: Client['maintenance'] = {
    ...client.maintenance,
    snapshot: (server, format) =>
      server === undefined || late.includes(server) ? again(old) : client.maintenance.snapshot(server, format),
  }
  return new Proxy(client, {
    get: (target, name) => (name === 'maintenance' ? maintenance : Reflect.get(target, name, target)),
  })
}

test('a stale backup is retried on other servers, and rejected if all are stale', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(1)
  const cluster = await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'one')])
  t.after(() => cluster.child.kill('SIGKILL'))
  const address = `127.0.0.1:${port}`
  const output: Output = {
    json: true,
    colour: false,
    terminal: false,
    columns: undefined,
    print() {},
    raw() {},
    object() {},
    progress() {},
  }
  await withWorld(async (connect) => {
    const client = connect({ endpoints: [address] })
    await client.put('order', 'old')
    const old = await partsOf(client.maintenance.snapshot())
    const { header } = await client.put('order', 'new')
    const save = async (name: string, late: readonly string[]) => {
      const parsed = parseOptions('backup', ['--endpoints', address], DATA_OPTIONS)
      const asked = behind(client, old, late)
      const source = stateOf(asked, sourceOptions(parsed, output))
      return saveFile(source, join(directory.path, name), { replaces: false, isForEtcd: false, cipher: undefined })
    }
    const { summary } = await save('whole', [])
    assert.equal('revision' in summary && summary.revision, header?.revision)
    await assert.rejects(save('late', [address]), { code: 'no-leader' })
    assert.ok(!existsSync(join(directory.path, 'late')))
  })
  cluster.child.kill('SIGTERM')
  await cluster.ended()
})
