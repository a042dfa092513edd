/** Which places a deploy erases, for mount tables that the test supplies. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { test } from 'node:test'
import { placeOf } from './file-systems.ts'

const [EXT4, OVERLAY] = [0xef_53, 0x79_4c_76_30]
const DYNO = { DYNO: 'web.1' }

test('on a dyno and on Lambda, only a volume is persistent', { skip: process.platform !== 'linux' }, async (t) => {
  let mounts: readonly (readonly [point: string, type: number])[] = []
  const indexOf = (path: string): number => mounts.findLastIndex(([point]) => path.startsWith(point))
  t.mock.method(fs.promises, 'realpath', async (path: string) => path)
  t.mock.method(fs.promises, 'stat', async (path: string) => ({ dev: indexOf(path) }))
  t.mock.method(fs.promises, 'statfs', async (path: string) => ({ type: mounts[indexOf(path)]?.[1] }))
  const ephemeral = async (path: string, variables: Record<string, string> = DYNO) =>
    (await placeOf(path, variables)).ephemeral

  // Dokku
  mounts = [
    ['/', OVERLAY],
    ['/app/storage', EXT4],
  ]
  assert.equal(await ephemeral('/app/storage/data'), undefined)
  assert.match((await ephemeral('/app/data')) ?? '', /dyno/)
  // Heroku
  mounts = [
    ['/', EXT4],
    ['/app', EXT4],
  ]
  for (const path of ['/app/data', '/var/data']) assert.match((await ephemeral(path)) ?? '', /dyno/)
  // Lambda, and its image in another container
  mounts = [
    ['/', EXT4],
    ['/tmp', EXT4],
    ['/mnt', EXT4],
  ]
  const lambda = { LAMBDA_TASK_ROOT: '/var/task' }
  assert.match((await ephemeral('/tmp', lambda)) ?? '', /Lambda/)
  assert.deepEqual([await ephemeral('/mnt/data', lambda), await ephemeral('/tmp', {})], [undefined, undefined])
})

test(
  'a place that the process may not inspect counts as ephemeral',
  { skip: process.platform !== 'linux' },
  async (t) => {
    let type = OVERLAY
    const unlessRoot = (result: () => object) => async (path: string) =>
      path === '/' ? Promise.reject(new Error('access denied')) : result()
    t.mock.method(fs.promises, 'realpath', async (path: string) => path)
    t.mock.method(
      fs.promises,
      'stat',
      unlessRoot(() => ({ dev: 1 })),
    )
    t.mock.method(
      fs.promises,
      'statfs',
      unlessRoot(() => ({ type })),
    )
    t.mock.method(fs.promises, 'readFile', async () => Promise.reject(new Error('access denied')))
    const ephemeral = async (variables = {}) => (await placeOf('/data', variables)).ephemeral ?? 'persistent'

    assert.match(await ephemeral(), /statfs \//)
    type = EXT4
    assert.equal(await ephemeral(), 'persistent')
    assert.match(await ephemeral({ FLY_MACHINE_ID: '1' }), /statfs \//)
    assert.match(await ephemeral({ KUBERNETES_SERVICE_HOST: 'api' }), /mountinfo/)
  },
)
