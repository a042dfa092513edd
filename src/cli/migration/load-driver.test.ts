import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { loadDriver, type Driver } from './load-driver.ts'

const name = 'a-driver-that-is-not-installed'
const driver: Driver<unknown> = {
  name,
  oldest: [8, 6],
  load: async () => 'client',
  isUsable: (one) => one === 'client',
}

test('a driver that is not installed is named, with the command that installs it', async () => {
  await assert.rejects(loadDriver({ ...driver, load: () => import(name) }), {
    code: 'not-found',
    hint: `Install it beside skein: npm install ${name}`,
  })
})

test('a driver that is too old, broken or different is refused with its cause', async () => {
  for (const version of ['8.6.0', '8.10.1', '10.0.0-beta.1']) assert.equal(await loadDriver(driver, version), 'client')
  for (const version of ['8.5.9', '7.18.2'])
    await assert.rejects(loadDriver(driver, version), { message: new RegExp(`8.6 or later, and ${version} is`) })
  await assert.rejects(loadDriver({ ...driver, load: () => import(name) }, '8.6.0'), /cannot be loaded/)
  await assert.rejects(loadDriver({ ...driver, load: async () => undefined }, '9.0.0'), /9.0.0 lacks/)
  await assert.rejects(loadDriver({ ...driver, name: 'ioredis', oldest: [999, 0] }), /and \d+\.\d+\.\d+ is installed/)
})

test('no peer dependency constrains what an application installs', () => {
  const manifest = JSON.parse(readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8')) as {
    readonly peerDependencies: Readonly<Record<string, string>>
    readonly peerDependenciesMeta: Readonly<Record<string, unknown>>
  }
  for (const [peer, range] of Object.entries(manifest.peerDependencies))
    assert.deepEqual([peer, range, manifest.peerDependenciesMeta[peer]], [peer, '*', { optional: true }])
})
