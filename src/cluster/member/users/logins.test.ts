/** A password that changes while a login with the old one is being checked. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok } from '../../../platform/base/index.ts'
import { createUsers } from './users.ts'

test('a login succeeds only if the password is unchanged after verification', () => {
  let user = { passwordHash: 'old', passwordRevision: 1 }
  const checks: (() => void)[] = []
  const users = createUsers({
    replica: {
      auth: { isEnabled: true, revision: 1, user: () => user },
      status: () => ({ leader: 1n }),
      linearizable: (_deadlineMs: number, done: (result: unknown) => void) => done(ok()),
    },
    passwords: {
      check: (password: string, hash: string, done: (result: unknown) => void) =>
        void checks.push(() => done(ok(password === hash))),
    },
    tokens: { issue: () => ok('a token') },
    limit: (deadlineMs: number) => deadlineMs,
  } as never)
  const answers: boolean[] = []
  const checkNext = (): void => checks.shift()?.()
  users.login('ann', 'old', 1_000, (result) => answers.push(result.ok))
  user = { passwordHash: 'new', passwordRevision: 2 }
  checkNext()
  assert.equal(answers.length, 0)
  checkNext()
  assert.deepEqual(answers, [false])
  users.login('ann', 'new', 1_000, (result) => answers.push(result.ok))
  checkNext()
  assert.deepEqual(answers, [false, true])
})
