import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadDriver } from './drivers.ts'

test('a driver that is not installed is named, with the command that installs it', async () => {
  const name = 'a-driver-that-is-not-installed'
  await assert.rejects(
    loadDriver(name, () => import(name)),
    { code: 'not-found', hint: `Install it beside skein: npm install ${name}` },
  )
})
