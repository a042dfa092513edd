import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileText } from './text-file.ts'

const TEXT = 'sésame \u{1F511} a\uFEFFb\r\n'

test('UTF-8 is read with and without a byte-order mark', () => {
  for (const written of [TEXT, `\uFEFF${TEXT}`]) assert.equal(fileText(Buffer.from(written), 'f'), TEXT)
})

test('any other encoding is refused', () => {
  for (const written of [TEXT, `\uFEFF${TEXT}`])
    for (const bytes of [Buffer.from(written, 'utf16le'), Buffer.from(written, 'utf16le').swap16()])
      assert.throws(() => fileText(bytes, 'f'), { message: 'f is UTF-16: save it as UTF-8' })
  for (const hex of ['73e90a', 'fffe000061000000', '0000feff00000061'])
    assert.throws(() => fileText(Buffer.from(hex, 'hex'), 'f'), /save it as UTF-8/, hex)
})
