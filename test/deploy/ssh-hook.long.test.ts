/** Runs the example scaling hook with a stand-in for `ssh`, alone and under `skein scale run`. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { type Running, startSkein, untilTrue } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'
import { startCluster } from '../support/cluster.testkit.ts'

const HOOK = join(repository(), 'deploy/scaling/ssh-hook.sh')
/** Records `HOST enable` or `HOST disable`, and fails for the host `DOWN`. */
const SSH = `#!/bin/sh
while [ "$2" != sudo ]; do shift; done
[ "$3 $5 $6" = "systemctl --now skein" ] && [ "$1" != "$DOWN" ] && echo "$1 $4" >> "$(dirname "$0")/calls"
`

type Machines = { readonly directory: string; readonly path: string; calls(): readonly string[] }

function fakeMachines(context: TestContext): Machines {
  const directory = mkdtempSync(join(tmpdir(), 'skein-hook-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  writeFileSync(join(directory, 'ssh'), SSH, { mode: 0o755 })
  writeFileSync(join(directory, 'calls'), '')
  return {
    directory,
    path: `${directory}:${process.env['PATH']}`,
    calls: () => readFileSync(join(directory, 'calls'), 'utf8').split('\n').slice(0, -1),
  }
}

const ROUND = { MACHINES: '3', SKEIN_SERVERS: '2', SKEIN_SLOT_PREFIX: 'db-', SKEIN_FIRST_SLOT: '0' }
const ROUNDS: readonly (readonly [what: string, variables: object, status: number, calls: string])[] = [
  ['starts the first slots and stops the others', {}, 0, 'db-0 enable, db-1 enable, db-2 disable'],
  ['stops nothing if the number may be stale', { SKEIN_GROW_ONLY: '1' }, 0, 'db-0 enable, db-1 enable'],
  ['continues after an unreachable machine, and fails', { DOWN: 'db-0' }, 1, 'db-1 enable, db-2 disable'],
  ['fails if it has too few machines', { MACHINES: '1' }, 1, 'db-0 enable'],
  ['stops nothing without a number', { SKEIN_SERVERS: '' }, 2, ''],
]

for (const [what, variables, expectedStatus, expectedCalls] of ROUNDS)
  test(`the hook ${what}`, (context) => {
    const machines = fakeMachines(context)
    const { status } = spawnSync(HOOK, { env: { PATH: machines.path, ...ROUND, ...variables } })
    assert.deepEqual([status, machines.calls().join(', ')], [expectedStatus, expectedCalls])
  })

test('a cluster gains a data server through the hook, which stops it only after its removal', async (context) => {
  const machines = fakeMachines(context)
  const [keyFile, data] = [join(machines.directory, 'cluster-key'), join(machines.directory, 'S4')]
  const clusterKey = new Uint8Array(32).fill(4)
  writeFileSync(keyFile, Buffer.from(clusterKey).toString('hex'), { mode: 0o600 })
  const cluster = await startCluster(3, { voterCount: 3, clusterKey })
  const endpoints = cluster.endpoints.join(',')
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  const processes: Running[] = []
  const fourth = async () => (await client.memberList()).members.find(({ name }) => name === 'S4')
  const lastCall = () => machines.calls().findLast((call) => call.startsWith('S4 '))
  try {
    await untilTrue('the cluster takes a policy', async () =>
      client.scaling.setPolicy({ min: 4, max: 4 }).then(Boolean, () => false),
    )
    const env = { PATH: machines.path, MACHINES: '4' }
    processes.push(startSkein(['scale', 'run', HOOK, '--endpoints', endpoints], { env }))
    await untilTrue('the hook starts S4', () => lastCall() === 'S4 enable')

    const [port] = await freePorts(1)
    const own = ['--name', 'S4', '--listen', `127.0.0.1:${port}`, '--data', data, '--cluster-key-file', keyFile]
    processes.push(startSkein(['server', ...own, '--join', endpoints, '--rejoin', '--voters', '3']))
    await untilTrue('S4 has started', () => existsSync(join(data, 'identity.json')))
    assert.equal((await fourth())?.isData, true)

    await client.scaling.setPolicy({ min: 3, max: 3 })
    await untilTrue('the hook stops S4', () => lastCall() === 'S4 disable')
    assert.equal(await fourth(), undefined)
    assert.deepEqual(new Set(machines.calls().filter((call) => call.endsWith('disable'))), new Set(['S4 disable']))
  } finally {
    for (const { child } of processes) child.kill('SIGTERM')
    await Promise.all(processes.map(async (one) => one.ended()))
    client.close()
    await cluster.close()
  }
})
