/**
 * Tests `skein/lab` in vitest, like an application uses it: the simulations are the same, and a failure names its seed.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../architecture/sources.ts'

const PROGRAM = `
import { expect, test } from 'vitest'
import { lab } from 'skein/lab'

test('fifty minutes pass at once', async () => {
  const { seeds } = await lab.simulate(async () => {
    const began = Date.now()
    await new Promise((resolve) => setTimeout(resolve, 3_000_000))
    expect(Date.now() - began).toBe(3_000_000)
  })
  expect(seeds).toBe(10)
}, 120_000)

test('fails with its third seed', () => lab.simulate(({ seed }) => expect(seed).toBeLessThan(3)), 120_000)
`

test('vitest runs simulations, and reports the failing seed', async () => {
  const root = repository()
  const directory = mkdtempSync(join(tmpdir(), 'skein-vitest-'))
  try {
    mkdirSync(join(directory, 'node_modules'))
    for (const [name, at] of [
      ['skein', root],
      ['vitest', join(root, 'node_modules', 'vitest')],
    ] as const)
      symlinkSync(at, join(directory, 'node_modules', name))
    writeFileSync(join(directory, 'lab.test.ts'), PROGRAM)
    const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs')
    const said = await new Promise<string>((resolve) => {
      const env = { ...process.env, NO_COLOR: '1' }
      execFile(process.execPath, [vitest, 'run', '--root', directory], { cwd: directory, env }, (_error, out, err) =>
        resolve(out + err),
      )
    })
    assert.match(said, /1 failed \| 1 passed/)
    assert.match(said, /with seed 3; again, alone: SKEIN_SEED=3 npx vitest run lab\.test\.ts/)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})
