/** Tests commands whose input or output is closed, full, narrow or missing. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { MAIN } from './cli.testkit.ts'

const shell = (script: string): { code: number | null; stdout: string; stderr: string } => {
  const { status, stdout, stderr } = spawnSync('/bin/sh', ['-c', script, 'sh', process.execPath, MAIN], {
    encoding: 'utf8',
  })
  return { code: status, stdout, stderr }
}

test('a closed pipe causes no error or stack trace', () => {
  const { stdout, stderr } = shell('"$1" "$2" explain | head -n 1')
  assert.match(stdout, /^not-leader +This server is not the leader[^\n]*\n$/)
  assert.equal(stderr, '')
  assert.equal(shell('("$1" "$2" explain no-leader; echo $? >&2) | :').stderr, '0\n')
})

test('works with closed standard streams', () => {
  assert.equal(shell('"$1" "$2" version <&- >&- 2>&-').code, 0)
  assert.match(shell('"$1" "$2" version <&-').stdout, /^skein \d/)
})

test('output that cannot be written is an error', { skip: existsSync('/dev/full') ? false : 'needs /dev/full' }, () => {
  const { code, stderr } = shell('"$1" "$2" version > /dev/full')
  assert.equal(code, 1)
  assert.match(stderr, /^skein: the output could not be written: ENOSPC/)
})

test('prints no colours without a terminal', () => {
  assert.ok(!shell('"$1" "$2" help').stdout.includes('\u001B'))
})

test('a history may come through a pipe, also where it is read more than once', () => {
  const events = ['write', 'read'].flatMap((f) =>
    ['invoke', 'ok'].map((type) => JSON.stringify({ process: 0, type, f, value: 1 })),
  )
  const history = `printf '%s\\n' '${events.join("' '")}'`
  const convert = '"$1" "$2" lab convert /dev/stdin --to skein'
  assert.equal(shell(`${history} | ${convert}`).stdout, `${events.join('\n')}\n`)
  assert.equal(shell(`${history} | ${convert} | "$1" "$2" lab check /dev/stdin`).code, 0)
})
