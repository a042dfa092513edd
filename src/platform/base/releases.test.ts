import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_SUPPORTED_LEVEL, unsupportedLevel, needsUpgrade } from './feature-levels.ts'
import { compareVersions, firstVersionWith, versionAtLevel } from './releases.ts'
import { VERSION } from './version.ts'

test('versions sort numerically, not lexically', () => {
  const sorted = ['0.10.0', '0.2.0', '1.0.0', '0.2.11', '0.2.9'].toSorted(compareVersions)
  assert.deepEqual(sorted, ['0.2.0', '0.2.9', '0.2.11', '0.10.0', '1.0.0'])
  assert.equal(compareVersions('0.2.0', '0.2.0'), 0)
  assert.ok(compareVersions('', '0.1.0') < 0)
})

test('a feature level maps to its release, and to the first release that supports it', () => {
  assert.deepEqual([0, 4, 26, MAX_SUPPORTED_LEVEL + 1].map(versionAtLevel), ['0.1.0', '0.2.0', '0.5.0', VERSION])
  assert.deepEqual([0, 1, 4, MAX_SUPPORTED_LEVEL + 1].map(firstVersionWith), ['0.1.0', '0.2.0', '0.2.0', VERSION])
})

test('the error for an unsupported feature names the servers to upgrade, their versions and the required one', () => {
  const old = { name: 'S2', level: 0 }
  const told = { name: 'S3', level: 5, version: '0.3.1' }
  const silent = { name: 'S4', level: undefined }
  assert.equal(
    needsUpgrade(1, [old, told, silent]).message,
    'not every server of this cluster knows level 1 yet: install 0.2.0 or newer on S2 (0.1.0), S3 (0.3.1); start or remove S4, which has not reported its feature level',
  )
  assert.match(
    unsupportedLevel(99, 'identity.json').message,
    new RegExp(`uses level 99; version ${VERSION} knows up to`),
  )
})
