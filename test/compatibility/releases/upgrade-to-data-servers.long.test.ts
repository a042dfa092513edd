/** A cluster of 0.4.0 is upgraded one server at a time under load, and then grows by data servers. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Skein } from '../../../src/index.ts'
import { checkUnderLoad } from '../../chaos/kills.ts'
import { SMALL_LOAD } from '../../chaos/kills-load.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const CLI = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))
const [HOME, DATA] = [
  [0, 1, 2],
  [3, 4],
] as const
const { commit } = RELEASES.find(({ version }) => version === '0.4.0') ?? assert.fail()

async function run(program: string, endpoint: string, ...words: readonly string[]): Promise<string> {
  const line = [program, ...words, '--endpoints', endpoint, '--timeout-ms', '60000']
  return (await promisify(execFile)(process.execPath, line)).stdout.trim()
}

test('a cluster of 0.4.0 under load is upgraded, and data servers join', { skip: missing(commit) }, async (t) => {
  const older = buildOlder(commit)
  const servers = await serverProcesses(HOME.length + DATA.length, [], HOME.length)
  const [home = '', , , data = ''] = servers.endpoints
  for (const i of HOME) servers.start(i, { program: older })
  const client = Skein.connect({ endpoints: servers.endpoints.slice(0, HOME.length), timeoutMs: 60_000 })
  t.after(() => client.close())
  const restart = async (i: number): Promise<void> => {
    await servers.stop(i)
    servers.start(i)
    await servers.healthy(i)
  }

  const upgrade = async (): Promise<void> => {
    await client.spaces.create('orders')
    await client.space('orders').put('first', 'order')
    for (const i of HOME) await restart(i)
    await assert.rejects(run(CLI, home, 'member', 'voters', '3'), { stderr: /upgrade finish|install 0\.5\.0/ })
    // A server may not have heard yet that the last one is upgraded.
    while ((await client.status(home)).knownLevel === (await client.status(home)).level) await pause(50)
    await run(CLI, home, 'upgrade', 'finish')
    assert.match(await run(CLI, home, 'member', 'voters', '3'), /^Voters: 3 now, 3 wanted\./)
    for (const i of DATA) servers.start(i)
    for (const i of DATA) await servers.healthy(i)
    const { members } = await client.memberList()
    assert.deepEqual(members.flatMap(({ name, isData }) => (isData === true ? [name] : [])).toSorted(), ['S4', 'S5'])

    await client.spaces.resize('orders', 5)
    for (const i of [HOME[0], DATA[0]]) await restart(i)
    await run(older, data, 'put', 'from an older client', 'through a data server')
    assert.match(await run(older, home, 'get', 'from an older client'), /through a data server$/)
    assert.match(await run(older, data, 'get', 'first', '--space', 'orders'), /order$/)
    const listed = (await run(older, data, 'member', 'list')).match(/\bS\d\b/g)
    assert.deepEqual(listed?.toSorted(), ['S1', 'S2', 'S3'])
  }
  const report = await checkUnderLoad(servers, 1, upgrade, [{ ...SMALL_LOAD, space: undefined }])
  assert.deepEqual(report.problems.slice(0, 20), [])
  assert.ok(report.acknowledged > 100, `only ${report.acknowledged} writes were acknowledged`)
  t.diagnostic(`${report.acknowledged} writes, ${report.reads} reads`)
})
