/** Background work that meets a disk error: the server keeps serving, `doctor` names the work, and it is retried. */
import assert from 'node:assert/strict'
import { type ClusterTest, clusterTest, SMALL } from '../../src/cluster/member/scenario.testkit.ts'
import { clientOf } from '../../src/cluster/spaces/available-replicas.testkit.ts'
import type { SimServer } from '../../src/lab/index.ts'
import { examineResponses } from '../../src/ops/health/index.ts'
import { EMPTY, MAX_SUPPORTED_LEVEL, text } from '../../src/platform/base/index.ts'

const ALONE = { servers: 1, server: { tuning: { ...SMALL.tuning, keepEntries: 8, segmentBytes: 16_384 } } }
/** Longer than any of these tasks waits between attempts. */
const RETRIED_MS = 65_000
const commands = { name: 'skein', line: String, place: '', howToReach: String }

async function failingTasks(it: ClusterTest, { address }: SimServer): Promise<readonly (string | undefined)[]> {
  await it.simulation.sleep(RETRIED_MS)
  const client = clientOf(it)
  const { members } = await client.memberList()
  const status = await client.status(address)
  const responses = new Map(members.map(({ id }) => [id, { status }]))
  const { findings } = examineResponses({ members, responses, spaces: [], commands }, 0)
  return findings.filter(({ code }) => code === 'task-failing').map(({ what }) => what.split('"')[1])
}

type Fault = { readonly task: string; readonly operation?: string; readonly file: string }

async function failAndHeal(
  it: ClusterTest,
  { task, operation, file }: Fault,
  provoke: (server: SimServer) => unknown,
): Promise<SimServer> {
  const server = await it.leader()
  const { disk } = server.process
  disk.fault = (tried, path) => (tried === (operation ?? tried) && path.includes(file) ? 'disk-failed' : undefined)
  await provoke(server)
  assert.deepEqual(await failingTasks(it, server), [task])
  assert.equal(await it.put(server, 'served', 'yes'), 'ok')
  await it.simulation.sleep(1_000)
  disk.fault = undefined
  assert.deepEqual(await failingTasks(it, server), [])
  return server
}

async function shrinksWhenIdle(it: ClusterTest, task: string, operation: string): Promise<void> {
  const { process } = await it.leader()
  const segments = async () =>
    (await it.completed<readonly string[]>((done) => process.world.disk.list('data/log', done))).length
  await clientOf(it).spaces.create('quiet')
  await clientOf(it).space('quiet').put('setting', '1')
  let before = 0
  await failAndHeal(it, { task, operation, file: 'data/log/' }, async (server) => {
    for (let i = 0; i < 100; i++) await it.put(server, 'busy', 'x'.repeat(8_000))
    before = await segments()
  })
  const after = await segments()
  assert.ok(after < before / 2, `${after} of ${before} segments`)
}

clusterTest('WAL cleaning resumes after a read error', ALONE, async (it) => shrinksWhenIdle(it, 'clean wal', 'read'))

clusterTest('WAL segments are removed after an error', ALONE, async (it) =>
  shrinksWhenIdle(it, 'remove wal segments', 'remove'),
)

clusterTest('a feature level is saved after an error', { servers: 1, server: { beginsAsOlder: true } }, async (it) => {
  const fault = { task: 'save identity', file: 'identity.json' }
  const { process } = await failAndHeal(it, fault, async () => clientOf(it).maintenance.finishUpgrade())
  const { level } = JSON.parse(text(process.disk.peek('data/identity.json') ?? EMPTY)) as { level: number }
  assert.equal(level, MAX_SUPPORTED_LEVEL)
})

clusterTest('the history files are opened after an error', ALONE, async (it) => {
  await failAndHeal(it, { task: 'save history', operation: 'open', file: 'past.' }, (server) => {
    server.stop()
    server.start()
  })
})

clusterTest(
  'the in-memory engine checkpoints after an error',
  { servers: 1, server: { engine: 'memory' } },
  async (it) => {
    await failAndHeal(it, { task: 'checkpoint', file: 'memory.checkpoint' }, async (server) => it.put(server, 'a', '1'))
  },
)
