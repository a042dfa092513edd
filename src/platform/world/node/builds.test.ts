import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildOutputOf, runningBuild } from './builds.ts'
import { platformGracePeriodMs } from './stop-signals.ts'

test('a build is recognised by its variables or its command', () => {
  const of = (line: string, env = {}) => runningBuild({ env, argv: ['node', ...line.split(' ')] })
  assert.equal(of('worker.js', { NEXT_PHASE: 'phase-production-build' }), 'next build')
  assert.equal(of('analyse.js', { SVELTEKIT_FORK: 'true' }), 'vite build')
  assert.equal(of('bin/nuxt.mjs generate'), 'nuxt generate')
  for (const line of ['bin/vite.js dev', 'app.js build', 'build/index.js', '']) assert.equal(of(line), undefined)
})

test('the output of a build is recognised, also through a link', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-builds-'))
  t.after(() => rmSync(root, { recursive: true }))
  for (const folder of ['app/.output', 'app/custom', 'copy/.next']) mkdirSync(join(root, folder), { recursive: true })
  for (const file of ['app/package.json', 'app/custom/BUILD_ID', 'copy/.next/BUILD_ID'])
    writeFileSync(join(root, file), '')
  writeFileSync(join(root, 'copy/server.js'), 'process.env.__NEXT_PRIVATE_STANDALONE_CONFIG = {}')
  symlinkSync(join(root, 'app/.output'), join(root, 'link'))
  symlinkSync(join(root, 'app'), join(root, 'copy/volume'))
  const inside = [
    'app/.next/standalone/data',
    'app/dist',
    'app/build/a/b',
    'app/custom/standalone/data',
    'link/data',
    'copy/data',
  ]
  const outside = [
    'copy/volume/data',
    'app/data',
    'app/.next/../data',
    'build/app/data',
    'app/data/dist',
    'app/.next-data',
  ]
  assert.deepEqual(
    [...inside, ...outside].filter((path) => buildOutputOf(`${root}/${path}`)),
    inside,
  )
})

test('the default grace period is that of the platform', () => {
  const platforms = [
    {},
    { pm_id: '0' },
    { pm_id: '0', kill_timeout: '8000' },
    { FLY_MACHINE_ID: 'a' },
    { KUBERNETES_SERVICE_HOST: 'a' },
  ]
  assert.deepEqual(platforms.map(platformGracePeriodMs), [10_000, 1_600, 8_000, 5_000, 30_000])
})
