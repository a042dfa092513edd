/** Tests that help texts take numeric defaults from the code, because a copy in prose can drift from it unnoticed. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'

test('no help text spells out a numeric default', () => {
  const directory = new URL('../../../src/cli/', import.meta.url)
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => /^[^.]+\.ts$/.test(name))
  assert.ok(files.includes('help.ts'))
  const spelledOut = files.flatMap((name) => {
    const found = readFileSync(new URL(name, directory), 'utf8').match(/[('`]default:? \d[^)'`]*/g) ?? []
    return found.map((text) => `${name}: ${text}`)
  })
  assert.deepEqual(spelledOut, [])
})
