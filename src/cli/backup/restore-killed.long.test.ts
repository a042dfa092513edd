/** Kills `skein restore --whole-cluster` at each step, with real servers. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { runHere, startSkein, temporaryDirectory, type CommandResult } from '../cli.testkit.ts'
import { ROOT, withClient } from './backup-files.testkit.ts'
import { startFilledCluster } from './replicated-state.testkit.ts'
import { startSource, variablesOf } from './targets.testkit.ts'

const AS_ROOT = ['--user', `${ROOT.username}:${ROOT.password}`]

async function ends(code: number, ...words: readonly string[]): Promise<CommandResult> {
  const ran = await runHere(words)
  assert.equal(ran.code, code, `${words.join(' ')}: ${ran.stdout}${ran.stderr}`)
  return ran
}

test('three empty servers get all replicated state from an encrypted bucket, despite a kill at each step', async (t) => {
  const { endpoint, read, before } = await startFilledCluster(t)
  const storage = await startSource(t)
  const key = ['--encryption-key-file', join(storage.directory, 'backup-key')]
  await ends(0, 'keygen', key[1] ?? '')
  const env = { ...variablesOf(storage.address, storage.key), TMPDIR: storage.directory }
  const location = 's3://photos/backups'
  const backUp = async (): Promise<void> => {
    const words = ['backup', location, '--all-spaces', '--files', ...key, '--endpoints', endpoint, ...AS_ROOT]
    const running = startSkein(words, { env })
    assert.equal((await running.ended()).code, 0, running.stderr())
  }
  await backUp()
  const fresh = await startCluster(3, { bcryptCost: 4, zone: 'east' })
  t.after(async () => fresh.close())
  const at = ['--endpoints', fresh.endpoints.join(','), ...AS_ROOT]
  const start = (): ReturnType<typeof startSkein> =>
    startSkein(['restore', location, '--whole-cluster', ...key, ...at], { env })

  let unfinished = 0
  for (const step of [1, 2, 3, 4, 5]) {
    const running = start()
    // The process may get further than the line before the signal arrives, in which case the next one starts there.
    await running.line(new RegExp(`^\\[[${step}-5]/5\\]|is complete`))
    running.child.kill('SIGKILL')
    await running.ended()
    const { stdout } = await runHere(['status', ...at])
    if (!/restore of this cluster is unfinished/.test(stdout) || unfinished++ > 0) continue
    assert.match((await ends(1, 'doctor', ...at)).stdout, /unfinished, at step \d of 5[^]*--whole-cluster/)
    // A newer snapshot must not change what is restored.
    await withClient([endpoint], async (client) => client.put('newer', ''), ROOT)
    await backUp()
  }
  assert.ok(unfinished > 0, 'a kill has left the restore unfinished')
  const last = start()
  assert.equal((await last.ended()).code, 0, last.stderr())
  assert.match(last.stdout(), /The restore of the cluster is complete/)
  assert.doesNotMatch((await ends(0, 'status', ...at)).stdout, /unfinished/)
  assert.match((await ends(0, 'restore', '--whole-cluster', '--abandon', ...at)).stdout, /nothing to abandon/)
  assert.deepEqual(await read(fresh.endpoints[0] ?? ''), before)
})

test('a restore needs root’s password, reports a missing space, and can be abandoned', async (t) => {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  const { endpoint } = await startFilledCluster(t)
  await ends(0, 'backup', directory.path, '--all-spaces', '--endpoints', endpoint, ...AS_ROOT)
  const restoreInto = async (): Promise<readonly [restore: readonly string[], at: readonly string[]]> => {
    const fresh = await startCluster(1, { bcryptCost: 4 })
    t.after(async () => fresh.close())
    const at = ['--endpoints', fresh.endpoints.join(',')]
    return [['restore', directory.path, '--whole-cluster', ...at], at]
  }
  const [restore, at] = await restoreInto()
  assert.match((await ends(3, ...restore)).stderr, /add --user root/)
  await ends(1, ...restore, '--user', 'root:wrong')
  const backUp = ['backup', join(directory.path, 'new'), ...at, ...AS_ROOT]
  assert.match((await ends(1, ...backUp)).stderr, /until its restore is complete/)
  assert.match((await ends(0, 'restore', '--whole-cluster', '--abandon', ...at, ...AS_ROOT)).stdout, /is abandoned/)
  await ends(0, ...backUp)

  rmSync(join(directory.path, 'orders.skein'))
  const [again] = await restoreInto()
  const { stdout } = await ends(1, ...again, ...AS_ROOT)
  assert.match(stdout, /visits has 1 key[^]*these are incomplete: space orders\./)
})
