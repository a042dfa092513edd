import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Result } from '../../../platform/base/index.ts'
import type { PasswordHashes } from '../../../platform/world/index.ts'
import { createPasswords } from './passwords.ts'

/** A fake hasher whose operations the test completes. */
function rig(cost: number) {
  const asked: { readonly hash: string; readonly end: (matches: boolean) => void }[] = []
  const hashes: PasswordHashes = {
    hash: () => undefined,
    matches: (_password, hash, done) => void asked.push({ hash, end: done }),
  }
  return { asked, passwords: createPasswords({ passwords: hashes }, cost) }
}

const costOf = (hash: string): string | undefined => /^\$2[aby]\$(\d\d)\$[./\w]{53}$/.exec(hash)?.[1]

test('a wrong password, a right one and a user who does not exist cost the same work', () => {
  for (const cost of [4, 10, 12]) {
    const { asked, passwords } = rig(cost)
    const answers: Result<boolean>[] = []
    const own = `$2b$${String(cost).padStart(2, '0')}$${'a'.repeat(53)}`
    for (const hash of [own, own, undefined]) passwords.check('x', hash, (answer) => void answers.push(answer))
    // An unknown user fails even if the dummy hash matches.
    for (const matches of [true, false, true]) asked[answers.length]?.end(matches)
    assert.deepEqual(new Set(asked.map(({ hash }) => Number(costOf(hash)))), new Set([cost]))
    assert.deepEqual(
      answers.map((answer) => answer.ok && answer.value),
      [true, false, false],
    )
  }
})

test('two passwords are checked concurrently, a hundred are queued, and more are rejected', () => {
  const { asked, passwords } = rig(10)
  const answers: string[] = []
  for (let i = 0; i < 1_000; i++)
    passwords.check('x', undefined, (answer) => void answers.push(answer.ok ? `login ${i}` : answer.error.code))
  assert.equal(asked.length, 2)
  assert.deepEqual([answers.length, new Set(answers)], [898, new Set(['too-many-requests'])])
  for (let i = 0; i < 102; i++) asked[i]?.end(false)
  assert.deepEqual(
    answers.slice(898),
    Array.from({ length: 102 }, (_, i) => `login ${i}`),
  )
})
