/** Checks that the version of this release is the same everywhere, and that the changelog has all releases. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, RELEASED, VERSION } from '../../src/platform/base/index.ts'
import { RELEASES } from '../compatibility/releases/older.testkit.ts'
import { repository } from './sources.ts'

const read = (path: string): string => readFileSync(join(repository(), path), 'utf8')

test('package, chart, examples and changelog have the version that servers report', () => {
  assert.equal((JSON.parse(read('package.json')) as { version: string }).version, VERSION)
  assert.equal((JSON.parse(read('package-lock.json')) as { version: string }).version, VERSION)
  const chart = read('deploy/helm/skein/Chart.yaml')
  assert.match(chart, new RegExp(`^version: ${VERSION}$`, 'm'))
  assert.match(chart, new RegExp(`^appVersion: ${VERSION}$`, 'm'))
  for (const path of [
    'README.md',
    'docs/getting-started.md',
    'docs/operations/deployment.md',
    'deploy/kubernetes/lab-campaign.yaml',
    'deploy/kubernetes/backup-cronjob.yaml',
  ])
    for (const [, named] of read(path).matchAll(/skein[-:](\d+\.\d+\.\d+)/g)) assert.equal(named, VERSION, path)
})

test('every release is in the changelog, buildable for tests, and identified by its feature level', () => {
  const headings = Array.from(read('CHANGELOG.md').matchAll(/^## (\d+\.\d+\.\d+)/gm), ([, version]) => version)
  const older = RELEASED.map(({ version }) => version)
  assert.deepEqual(headings.toReversed(), [...older, VERSION])
  assert.deepEqual(
    RELEASES.map(({ version }) => version),
    older,
  )
  assert.equal(FLOOR_LEVEL, RELEASED.at(-1)?.level, 'the floor is the previous release’s level')
  const levels = [...RELEASED.map(({ level }) => level), MAX_SUPPORTED_LEVEL]
  assert.deepEqual(
    levels,
    levels.toSorted((a, b) => a - b),
  )
})
