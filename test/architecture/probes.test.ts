/**
 * Checks that every coverage probe that campaigns count occurs once in the code, so that none waits for a removed
 * probe.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROBES } from '../../src/platform/world/index.ts'
import { readSources, repository } from './sources.ts'

test('each probe is at one place in the code', () => {
  const code = readSources(repository()).filter(({ path }) => path.startsWith('src/') && !path.endsWith('.test.ts'))
  const found = code.flatMap(({ text }) => [...text.matchAll(/\bprobe\?\.\('([\w-]+)'\)/g)].map(([, name]) => name))
  assert.deepEqual(
    PROBES.map((name) => `${name} ${found.filter((one) => one === name).length}`),
    PROBES.map((name) => `${name} 1`),
  )
  assert.equal(found.length, PROBES.length)
})
