import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { changedSince, previousSliceChange } from './changes.ts'

test('the changes cover the whole submission, wherever and however often it changes the slice', (t) => {
  const checkout = mkdtempSync(join(tmpdir(), 'skein-changes-'))
  t.after(() => rmSync(checkout, { recursive: true }))
  const git = (hour: number, ...words: readonly string[]): void => {
    const env = { PATH: process.env['PATH'], GIT_COMMITTER_DATE: `${1_800_000_000 + hour * 3600} +0000` }
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...words], {
      cwd: checkout,
      env,
      stdio: 'pipe',
    })
  }
  const commit = (hour: number, file: string): void => {
    writeFileSync(join(checkout, file), String(hour))
    git(hour, 'add', '.')
    git(hour, 'commit', '-m', file)
  }
  const changed = () => changedSince(checkout, previousSliceChange(checkout) ?? assert.fail())
  git(0, 'init')
  mkdirSync(join(checkout, '.ci'))
  commit(0, 'landed')
  commit(1, '.ci/slice')
  assert.equal(previousSliceChange(checkout), undefined)

  commit(10, 'first')
  commit(20, '.ci/slice')
  assert.deepEqual(changed(), ['.ci/slice', 'first'])

  commit(21, 'second')
  commit(22, '.ci/slice')
  commit(23, '.ci/slice')
  writeFileSync(join(checkout, 'untracked'), '')
  assert.deepEqual(changed(), ['.ci/slice', 'first', 'second', 'untracked'])
  git(24, 'mv', 'landed', 'moved')
  assert.deepEqual(changed(), ['.ci/slice', 'first', 'landed', 'moved', 'second', 'untracked'])
  assert.equal(changedSince(checkout, 'no-such-commit'), undefined)
})
