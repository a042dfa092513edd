/** Commands that raise the cluster feature level say so, and the table and the manual list what raises it. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { MAX_SUPPORTED_LEVEL, LEVELS, RELEASED, type GatedFeature } from '../../src/platform/base/index.ts'
import { runHere } from '../../src/cli/cli.testkit.ts'
import { CLIENT_OPTIONS, withSession } from '../../src/cli/client-session.ts'
import { resolve } from '../../src/cli/resolve.ts'
import { levelGuard } from '../../src/cli/feature-level-guard.ts'
import { levelNeedOf, type LevelNeed } from '../../src/cli/feature-level-needs.ts'
import { parseOptions } from '../../src/cli/options.ts'
import { createOutput } from '../../src/cli/output.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { repository } from '../architecture/sources.ts'

async function upgradedCluster(t: TestContext): Promise<{ at: readonly string[]; level: () => number }> {
  const cluster = await startCluster(1, { beginsAsOlder: true })
  t.after(() => cluster.close())
  const at = ['--endpoints', cluster.endpoints.join(','), '--timeout-ms', '120000']
  assert.equal((await runHere(['put', 'old', 'data', ...at])).code, 0)
  return { at, level: () => cluster.servers[0]?.running.status().level ?? -1 }
}

test('the table knows the level that a command needs, and a script is told when a release is locked out', async (t) => {
  const { at, level } = await upgradedCluster(t)
  const lines = [
    'space list',
    'user list',
    'auth status',
    'drain',
    'bucket list',
    'access-key list',
    'put a 1',
    'space create orders',
    'space create carts --available',
    'user add ann --no-password',
    'space allow carts ann read',
    'space lead orders --zone any',
    'bucket create photos --yes',
    'space create all --wide',
    'bucket allow photos ann read',
    'bucket versions photos',
    'bucket versions photos 30d',
    'bucket private photos',
    'bucket public photos/avatars/',
    'upgrade finish',
    'space create more',
  ]
  for (const line of lines) {
    const [name = '', ...words] = line.split(' ')
    const need = levelNeedOf(name, (await resolve(name, words)).parsed)
    const before = level()
    const { code, stderr } = await runHere([name, ...words, ...at])
    assert.equal(code, 0, `${line}: ${stderr}`)
    assert.equal(level(), Math.max(before, need === undefined ? 0 : LEVELS[need.feature]), line)
    const lost = RELEASED.find((release) => release.level >= before && release.level < level())
    if (lost === undefined) assert.equal(stderr, '', line)
    else
      assert.match(stderr, new RegExp(`prevents a rollback to ${lost.version}[^]*risen from ${before} to ${level()}:`))
  }
  assert.equal(level(), MAX_SUPPORTED_LEVEL)
})

test('an empty cluster that has not raised its initial level yet gets no warning', async (t) => {
  const cluster = await startCluster(1, { beginsAsOlder: true })
  t.after(() => cluster.close())
  const { code, stderr } = await runHere([
    'role',
    'add',
    'reader',
    '--endpoints',
    cluster.endpoints.join(),
    '--timeout-ms',
    '120000',
  ])
  assert.deepEqual([code, stderr], [0, ''])
})

test('with --json the notice is an object', async (t) => {
  const { at } = await upgradedCluster(t)
  const { stderr } = await runHere(['role', 'add', 'reader', '--json', ...at])
  const { event, from, to } = JSON.parse(stderr) as Record<string, unknown>
  assert.deepEqual([event, from, to], ['level-raised', 0, LEVELS.auth])
})

test('a command runs only if the operator agrees', async (t) => {
  const { at } = await upgradedCluster(t)
  const run = async (need: LevelNeed, answer: boolean | undefined): Promise<string> => {
    const events: string[] = []
    const output = { ...createOutput(false), progress: (line: string) => void events.push(line) }
    const guard = levelGuard(need, output, answer === undefined ? undefined : async () => answer)
    await withSession({ ...parseOptions('test', at, CLIENT_OPTIONS), guard }, async () => events.push('ran')).catch(
      (error: Error) => events.push(error.message),
    )
    return events.join('\n')
  }
  assert.match(await run({ feature: 'auth' }, false), /rollback to 0\.1\.0\.\n.*not confirmed, so nothing was changed$/)
  assert.match(
    await run({ feature: 'bucketVersioning', isUncertain: true }, true),
    /may need .* 0\.1\.0, 0\.2\.0, 0\.3\.0\.\nran$/,
  )
  assert.equal(await run({ feature: 'bucketVersioning', isUncertain: true }, undefined), 'ran')
})

test('the manual lists exactly the levels that callers of Levels.need ask for', () => {
  const read = (path: string): string => readFileSync(join(repository(), path), 'utf8')
  const called = readdirSync(join(repository(), 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.test|\.testkit)\.ts$/.test(path) && !path.startsWith('cli'))
    .flatMap((path) => [...read(`src/${path}`).matchAll(/\bneed\([^,')]*'(\w+)'/g)].map(([, name]) => name))
  // Creating a space asks for the level of its kind, by a variable.
  const levels = new Set([...called, 'available'].map((name) => LEVELS[name as GatedFeature]))
  const [table = ''] = /^\| rises to [^]*?\n\n/m.exec(read('docs/rules/upgrades.md')) ?? []
  assert.deepEqual(
    new Set([...table.matchAll(/^\| (\d+) /gm)].map(([, level]) => Number(level))),
    levels,
    'update UPGRADE-2 in docs/rules/upgrades.md, and src/cli/feature-level-needs.ts for the commands that reach the new caller',
  )
})
