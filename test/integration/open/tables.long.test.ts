/** What `skein.start()` does for the tables that are declared so far. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { pause } from '../../support/processes.testkit.ts'

type User = { mail: string; login?: string }

test('a start fails for a constraint over duplicates, and runs migrations by itself', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skein-tables-'))
  t.after(() => rmSync(root, { recursive: true, force: true }))
  async function release(use: (skein: ReturnType<typeof Skein.open>) => Promise<unknown>): Promise<void> {
    const skein = Skein.open({
      dataDirectory: join(root, 'data'),
      allowEphemeral: true,
      listen: '127.0.0.1:0',
    })
    try {
      await use(skein)
    } finally {
      await skein.stop()
    }
  }
  await release(async ({ client }) =>
    client.table('users').insertMany(
      ['1', '2'].map((id) => ({ id, mail: 'ann@a' })),
      { timeoutMs: 60_000 },
    ),
  )
  await release(async (skein) => {
    skein.client.table('users', { unique: [['mail']] })
    await assert.rejects(skein.start(), { code: 'unique-violation', message: /"1" and "2"/ })
  })
  await release(async (skein) => {
    skein.client.table<User>('users', {
      migrations: [{ name: 'login', fields: ['login'], up: (old) => ({ ...old, login: old.id }) }],
    })
    await skein.start()
    const stored = skein.client.table<User>('users')
    while ((await stored.where({ login: null }).count()) > 0) await pause(20)
    await stored.insert({ mail: 'ann@a' })
  })
})
