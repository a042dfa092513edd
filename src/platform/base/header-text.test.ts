import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, utf8 } from './bytes.ts'
import { encodedWord, metadataText } from './header-text.ts'

test('metadata is the same text in every encoding that clients send', () => {
  const words = [
    '=?utf-8?Q?Gr=C3=B6=C3=9Fe_1?=',
    '=?ISO-8859-1?q?Gr=F6=DFe?= 1',
    '=?UTF-8?Q?Gr=C3?= =?UTF-8?Q?=B6=C3=9Fe_1?=',
  ]
  for (const sent of ['Größe 1', latin1(utf8('Größe 1')), encodedWord('Größe 1'), ...words])
    assert.equal(metadataText(sent), 'Größe 1', sent)
  for (const kept of ['a=?b', '=?utf-8?B?!?=', '=?koi8-r?B?8A==?=']) assert.equal(metadataText(kept), kept)
})
