/** What a killed restore has left is removed by the next one. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { claimScratchPrefix } from './scratch-directory.ts'

test('only the directories of commands that have exited are removed', (t) => {
  const parent = mkdtempSync(join(tmpdir(), 'skein-test-'))
  t.after(() => rmSync(parent, { recursive: true }))
  const run = (self: string | undefined): string => {
    const prefix = claimScratchPrefix(parent, { self: () => self, hasExited: (other) => other === 'a-b_1_7' })
    const directory = mkdtempSync(join(parent, prefix))
    writeFileSync(join(directory, 'orders.skein'), 'data')
    return basename(directory)
  }
  const [, ...staying] = [run('a-b_1_7'), run('a-b_1_8'), run(undefined), run('a-b_1_9')]
  assert.deepEqual(readdirSync(parent).toSorted(), staying.toSorted())
})
