/** Restores one cluster, which has every kind of replicated state, in each way that an operator can. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { commandsOf, type Words } from '../../../test/docs/runbooks.testkit.ts'
import { allReady, startCluster } from '../../../test/support/cluster.testkit.ts'
import {
  type CommandResult,
  freePortRange,
  runHere,
  skein,
  startSkein,
  temporaryDirectory,
  untilTrue,
} from '../cli.testkit.ts'
import { ROOT, withClient } from './backup-files.testkit.ts'
import { type FilledCluster, startFilledCluster } from './replicated-state.testkit.ts'
import { advised, pathsOf, run } from './restore-advice.testkit.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'
import { startSource, variablesOf } from './targets.testkit.ts'

const ROOT_ENV = { SKEIN_USER: `${ROOT.username}:${ROOT.password}` }
const AS_ROOT = ['--user', ROOT_ENV.SKEIN_USER]
const MANUAL_TARGET = '/mnt/backup'
const [BACKUP = []] = commandsOf('backup-and-restore', 'Back up')

test('a whole cluster is restored', async (t) => {
  const old = await startFilledCluster(t)
  const { saved } = pathsOf(t)
  await runFromManual(saved, BACKUP, [old.endpoint])

  await t.test('server by server, with the printed commands', async (t) => restoreByServer(t, old, saved))
  await t.test('by the runbook, and the target takes the next backup', async (t) => followRunbook(t, old, saved))
  await t.test('only with root’s password; it reports a missing space, and can be abandoned', async (t) =>
    failToRestore(t, old),
  )
  // Last, because it writes to the old cluster.
  await t.test('from an encrypted bucket into three servers, despite a kill at each step', async (t) =>
    killEachStep(t, old),
  )
})

async function ends(code: number, ...words: readonly string[]): Promise<CommandResult> {
  const ran = await runHere(words)
  assert.equal(ran.code, code, `${words.join(' ')}: ${ran.stdout}${ran.stderr}`)
  return ran
}

async function runFromManual(
  target: string,
  words: Words,
  endpoints: readonly string[],
  exitCode = 0,
): Promise<string> {
  const args = words.map((word) => (word === MANUAL_TARGET ? target : word))
  const { code, stdout, stderr } = await skein(args, { env: { ...ROOT_ENV, SKEIN_ENDPOINTS: endpoints.join(',') } })
  assert.equal(code, exitCode, `skein ${words.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function restoreByServer(
  t: TestContext,
  { read, beforeWithHistory }: FilledCluster,
  saved: string,
): Promise<void> {
  const { data, root } = pathsOf(t)
  const address = `127.0.0.1:${await freePortRange(1)}`
  const server = ['--data', data, '--name', 'S1', '--cluster', `S1=${address}`, '--cluster-token', 'a token']
  const printed = await run(['restore', saved, '--keep-revisions', ...server], { env: ROOT_ENV })
  const keyFile = join(root, 'cluster-key')
  writeFileSync(keyFile, '07'.repeat(32), { mode: 0o600 })
  startSkein([...advised(printed, 'start it with'), '--cluster-key-file', keyFile, '--zone', 'east'])
  await untilTrue('the server is ready', async () =>
    allReady([address]).then(
      () => true,
      () => false,
    ),
  )
  await run(advised(printed, 'restore the rest'), { env: ROOT_ENV })
  assert.deepEqual(await read(address, true), beforeWithHistory)
}

async function followRunbook(t: TestContext, { read, before }: FilledCluster, saved: string): Promise<void> {
  const steps = commandsOf('restore', 'Restore a cluster')
  const [check = [], resume = []] = steps.slice(-2)
  assert.equal(steps.length, 5)

  const fresh = await startCluster(1, { bcryptCost: 4, zone: 'east', clusterToken: 'restored' })
  t.after(async () => fresh.close())
  await allReady(fresh.endpoints)
  for (const step of steps.slice(0, -2)) await runFromManual(saved, step, fresh.endpoints)

  // The restored replication factors exceed this one server, which the check must point out.
  const findings = await runFromManual(saved, check, fresh.endpoints, 1)
  assert.match(findings, /orders has 1 of 5 replicas/)
  assert.doesNotMatch(findings, /unfinished/)
  await runFromManual(saved, resume, fresh.endpoints)

  assert.deepEqual(await read(fresh.endpoints[0] ?? ''), before)
  await runFromManual(saved, BACKUP, fresh.endpoints)
}

async function failToRestore(t: TestContext, { endpoint }: FilledCluster): Promise<void> {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  await saveSpaceFiles(directory.path, ['default', 'carts', 'orders', 'visits'], ['--endpoints', endpoint, ...AS_ROOT])
  const restoreInto = async (): Promise<readonly [restore: readonly string[], at: readonly string[]]> => {
    const fresh = await startCluster(1, { bcryptCost: 4 })
    t.after(async () => fresh.close())
    const at = ['--endpoints', fresh.endpoints.join(',')]
    return [['restore', directory.path, '--whole-cluster', ...at], at]
  }
  const [restore, at] = await restoreInto()
  assert.match((await ends(3, ...restore)).stderr, /add --user root/)
  await ends(1, ...restore, '--user', 'root:wrong')
  const backUp = ['backup', 'create', join(directory.path, 'new'), ...at, ...AS_ROOT]
  assert.match((await ends(1, ...backUp)).stderr, /until its restore is complete/)
  assert.match((await ends(0, 'restore', '--whole-cluster', '--abandon', ...at, ...AS_ROOT)).stdout, /is abandoned/)
  await ends(0, ...backUp)

  rmSync(join(directory.path, 'orders.skein'))
  const [again] = await restoreInto()
  const { stdout } = await ends(1, ...again, ...AS_ROOT)
  assert.match(stdout, /visits has 1 key[^]*these are incomplete: space orders\./)
}

async function killEachStep(t: TestContext, { endpoint, read, before }: FilledCluster): Promise<void> {
  const storage = await startSource(t)
  const key = ['--encryption-key-file', join(storage.directory, 'backup-key')]
  await ends(0, 'keygen', key[1] ?? '')
  const env = { ...variablesOf(storage.address, storage.key), TMPDIR: storage.directory }
  const location = 's3://photos/backups'
  const backUp = async (): Promise<void> => {
    const words = ['backup', 'create', location, ...key, '--endpoints', endpoint, ...AS_ROOT]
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
}
