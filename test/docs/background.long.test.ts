/** Runs the commands in the map of docs/background.md. Each checks its own claims, and exits with 0 if they hold. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skein, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { EXTENDED_ONLY } from '../support/extended-checks.testkit.ts'
import { EXAMPLES, play } from './examples.testkit.ts'

const read = (page: string): string => readFileSync(join(repository(), 'docs', page), 'utf8')

const [map = ''] = read('background.md').split(/^## /m)
const rows = map.split('\n').filter((line) => line.startsWith('| ['))
const commands = new Set(rows.map((row) => /\| `([^`]+)` +\|/.exec(row)?.[1] ?? assert.fail(`no command: ${row}`)))
const isDemo = (command: string): boolean => command.startsWith('./skein demo')

test('the map is found, and its demos exist', () => {
  assert.ok(rows.length >= 14, `only ${rows.length} ideas were found`)
  const reference = read('reference/cli.md')
  for (const demo of [...commands].filter(isDemo)) assert.ok(reference.includes(`${demo.slice(2)} `), demo)
})

// Together the demos take minutes, and `src/cli/demo/` has their own tests.
for (const command of commands)
  test(command, { skip: isDemo(command) && EXTENDED_ONLY }, async (t) => {
    const [, example] = /^node dist\/examples\/([\w-]+)\.js$/.exec(command) ?? []
    if (example !== undefined) return play(example, EXAMPLES[example] ?? assert.fail(example), [])

    const [program, ...words] = command.split(' ')
    assert.equal(program, './skein')
    const directory = temporaryDirectory()
    t.after(async () => directory.remove())
    const { code, stdout, stderr } = await skein(words, { cwd: directory.path })
    assert.equal(code, 0, stdout + stderr)
  })
