/** What the checks of a migration cost for each record. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import { codecs } from '../base/codec.ts'
import type { Migration } from './migration.ts'
import { TableVersion } from './table-version.ts'

test('a second run that gives the same bytes is not parsed for its comparison', (context) => {
  const migration: Migration = { name: 'cents', fields: ['cents'], up: (old) => ({ ...old, cents: 1 }) }
  const version = new TableVersion(codecs.json<object>(), [migration])
  const parse = context.mock.method(JSON, 'parse')
  assert.equal(
    text(version.upgraded({ key: utf8('~/~orders/7'), value: utf8('{"total":0}') })),
    '{"~v":1,"total":0,"cents":1}',
  )
  // The inputs of both runs, and the two sides of the first comparison.
  assert.equal(parse.mock.callCount(), 4)
})
