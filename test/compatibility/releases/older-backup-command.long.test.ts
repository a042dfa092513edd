/** The backup, prune and restore commands of 0.7.0, and its data, with a server that packs. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { untilTrue } from '../../../src/cli/cli.testkit.ts'
import { Skein } from '../../../src/index.ts'
import { serverProcesses } from '../../support/processes.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.7.0') ?? assert.fail()
const NEWEST = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))
/** Objects spill or are packed from 1 MiB, and a pack has 128 KiB. */
const QUOTA = ['--object-quota-bytes', `${4 * 2 ** 20}`]
const COUNT = 200

const contentOf = (n: number): Buffer => Buffer.alloc(8_000, `object ${n} `)

const filesBelow = (directory: string): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => /[0-9a-f]{32}-\d+$/.test(name))

const run = (program: string, ...words: readonly string[]): Promise<{ code: number; output: string }> =>
  new Promise((resolve) => {
    execFile(process.execPath, [program, ...words], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code), output: stdout + stderr }),
    )
  })

test('after an upgrade packs the objects of 0.7.0, its commands lose none', { skip: missing(commit) }, async (t) => {
  const older = buildOlder(commit)
  const servers = await serverProcesses(1, QUOTA)
  const client = Skein.connect({ endpoints: [...servers.endpoints], timeoutMs: 60_000 })
  t.after(async () => {
    client.close()
    await servers.close()
  })
  const at = ['--endpoints', servers.endpoints.join()]
  const target = join(servers.directory, 'target')
  const must = async (program: string, ...words: readonly string[]): Promise<string> => {
    const { code, output } = await run(program, ...words)
    assert.equal(code, 0, output)
    return output
  }
  const backUp = async (program: string) => {
    const output = await must(program, 'backup', 'create', target, '--all-spaces', '--files', '--json', ...at)
    return JSON.parse(output.slice(output.indexOf('{'))) as { moment: string; chunks: number }
  }
  const restores = async (program: string, snapshot: string, to: string): Promise<void> => {
    await client.buckets.create(to)
    await must(program, 'restore', target, '--at', snapshot, '--bucket', 'photos', '--to', to, ...at)
    for (let n = 0; n < COUNT; n++) {
      const object = await client.bucket(to).get(`${n}`)
      assert.ok(contentOf(n).equals((await object?.bytes()) ?? Buffer.alloc(0)), `${to}/${n}`)
    }
  }

  servers.start(0, { program: older })
  await servers.healthy(0)
  await client.buckets.create('photos')
  for (let n = 0; n < COUNT; n++) await client.bucket('photos').put(`${n}`, contentOf(n))
  const before = await backUp(older)
  assert.ok(before.chunks > 0 && before.chunks < COUNT, `${before.chunks} objects have spilled`)

  await servers.stop(0)
  servers.start(0)
  await servers.healthy(0)
  assert.equal((await client.buckets.quota()).hasPacks, undefined)
  await client.maintenance.finishUpgrade()
  await untilTrue('the inline objects are packed', () => filesBelow(servers.directory).length >= 2 * before.chunks + 6)

  const packed = await backUp(NEWEST)
  const nightly = await backUp(older)
  assert.ok(packed.chunks > before.chunks && nightly.chunks === before.chunks, JSON.stringify([packed, nightly]))
  const saved = filesBelow(target)
  const pruned = await run(older, 'backup', 'prune', target, '--at', before.moment)
  assert.deepEqual([pruned.code === 0, /has format 3/.test(pruned.output)], [false, true], pruned.output)
  assert.deepEqual(filesBelow(target), saved)
  await must(older, 'backup', 'verify', target, '--at', nightly.moment)
  await must(NEWEST, 'backup', 'verify', target)

  await restores(NEWEST, before.moment, 'spilled')
  await restores(NEWEST, packed.moment, 'packed')
  await restores(older, nightly.moment, 'nightly')
})
