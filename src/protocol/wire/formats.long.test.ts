/**
 * Golden tests of Skein's binary formats: the bytes that releases wrote, and what their decoders accept.
 *
 * `test/data/formats.json` has both for each sample. The bytes come from 0.3.0, except for later formats.
 * SKEIN_WIRE_WRITE=1 adds missing samples and regenerates the verdicts, but never changes a sample's bytes. Review the
 * diff: a decoder may accept more than before, never less.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { toHex } from '../../platform/base/index.ts'
import { SAMPLES, type Verdicts, verdictsOn } from './formats.testkit.ts'

const FILE = fileURLToPath(new URL('../../../../test/data/formats.json', import.meta.url))
type Written = Readonly<Record<string, Verdicts & { readonly bytes: string }>>
const written = JSON.parse(readFileSync(FILE, 'utf8')) as Written

if (process.env['SKEIN_WIRE_WRITE'] === '1') {
  const now = SAMPLES.map((sample) => {
    const bytes = written[sample.name]?.bytes ?? toHex(sample.encode(sample.value))
    return [sample.name, { bytes, ...verdictsOn(sample, Buffer.from(bytes, 'hex')) }]
  })
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(now), undefined, 2)}\n`)
}

for (const format of new Set(SAMPLES.map(({ name }) => name.replace(/:.*/, ''))))
  test(`bytes as they are on disks and between members: ${format}`, () => {
    for (const sample of SAMPLES.filter(({ name }) => name.startsWith(`${format}:`))) {
      const { name, value } = sample
      const { bytes, ...verdicts } = written[name] ?? assert.fail(`no bytes of ${name}: run with SKEIN_WIRE_WRITE=1`)
      assert.equal(toHex(sample.encode(value)), bytes, name)
      const whole = new Uint8Array(Buffer.from(bytes, 'hex'))
      assert.deepEqual(sample.decode(whole), { ok: true, value }, name)
      assert.deepEqual(verdictsOn(sample, whole), verdicts, name)
    }
  })

test('the golden file lists exactly the samples', () => {
  assert.deepEqual(Object.keys(written).toSorted(), SAMPLES.map(({ name }) => name).toSorted())
})
