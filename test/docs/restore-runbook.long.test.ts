/** Follows "Restore a cluster" in docs/operations/backup-and-restore.md, with the commands as the page has them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../../src/cli/backup/backup-files.testkit.ts'
import { startFilledCluster } from '../../src/cli/backup/replicated-state.testkit.ts'
import { skein, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { allReady, startCluster } from '../support/cluster.testkit.ts'
import { commandsOf } from './runbooks.testkit.ts'

const TARGET = '/mnt/backup'

test('the runbook restores all replicated state, and the target takes the next backup', async (t) => {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  const target = join(directory.path, 'backup')
  const run = async (words: readonly string[], endpoints: readonly string[], exitCode = 0): Promise<string> => {
    const env = { SKEIN_ENDPOINTS: endpoints.join(','), SKEIN_USER: `${ROOT.username}:${ROOT.password}` }
    const args = words.map((word) => (word === TARGET ? target : word))
    const { code, stdout, stderr } = await skein(args, { env })
    assert.equal(code, exitCode, `skein ${words.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }
  const [backup = []] = commandsOf('backup-and-restore', 'Backup and restore')
  const steps = commandsOf('backup-and-restore', 'Restore a cluster')
  const check = steps.at(-1) ?? []
  assert.equal(steps.length, 4)

  const old = await startFilledCluster(t)
  await run(backup, [old.endpoint])

  const fresh = await startCluster(1, { bcryptCost: 4, zone: 'east', clusterToken: 'restored' })
  t.after(async () => fresh.close())
  await allReady(fresh.endpoints)
  for (const step of steps.slice(0, -1)) await run(step, fresh.endpoints)

  // The restored replication factors exceed this one server, which the last step must point out.
  const findings = await run(check, fresh.endpoints, 1)
  assert.match(findings, /orders has 1 of 5 replicas/)
  assert.doesNotMatch(findings, /unfinished/)

  assert.deepEqual(await old.read(fresh.endpoints[0] ?? ''), old.before)
  await run(backup, fresh.endpoints)
})
