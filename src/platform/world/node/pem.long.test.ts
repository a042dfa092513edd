/** Certificate, key and CRL files in all common encodings. */
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import tls from 'node:tls'
import { createTestCa } from '../../../../test/support/certificates.testkit.ts'
import { missing } from '../../../../test/compatibility/etcd/etcd.testkit.ts'
import { createCredentials } from './tls-credentials.ts'
import { type PemPart, pemOf } from './pem.ts'
import { openSigner } from './signatures.ts'

const needs = { skip: missing('openssl') }

const derOf = (pem: string): Buffer => Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ''), 'base64')

/** The same contents as different programs write them. */
const FORMS: Readonly<Record<string, (pem: string) => Uint8Array>> = {
  PEM: (pem) => Buffer.from(pem),
  'a byte-order mark': (pem) => Buffer.from(`\uFEFF${pem}`),
  'CRLF and blanks': (pem) => Buffer.from(`${pem.replaceAll('\n', ' \t\r\n')} \r\n\r\n`),
  'a text before it': (pem) => Buffer.from(`0 is the version\n${pem}`),
  DER: derOf,
  'DER and a line break': (pem) => Buffer.concat([derOf(pem), Buffer.from('\n')]),
}

for (const [name, formOf] of Object.entries(FORMS)) {
  test(`the files of a listener may be in this form: ${name}`, needs, async (t) => {
    const testCa = createTestCa(t)
    const [pair, bad] = [testCa.issue('server'), testCa.issue('bad')]
    const serial = new X509Certificate(readFileSync(bad.cert)).serialNumber.toLowerCase()
    const original = { ...pair, ca: testCa.ca, crl: testCa.revoke('bad') }
    const files = Object.fromEntries(
      Object.entries(original).map(([part, path]) => {
        const changed = join(testCa.directory, `changed-${part}`)
        writeFileSync(changed, formOf(readFileSync(path, 'utf8')))
        return [part, changed]
      }),
    ) as typeof original
    const credentials = createCredentials({ files, requestClientCert: true }, { log() {}, enabled: () => false })
    const loaded = await new Promise<Parameters<Parameters<typeof credentials.load>[0]>[0]>((resolve) => {
      credentials.load(resolve)
    })
    assert.ok(!(loaded instanceof Error))
    assert.deepEqual([...loaded.revocations.serials], [serial.replace(/^0+/, '')])
    assert.deepEqual(
      loaded.validities.map(({ of }) => of),
      ['certificate', 'authority', 'revocations'],
    )
  })
}

test('concatenated files are read whole, as PEM with embedded byte-order marks and as DER', needs, (t) => {
  const [one, other] = [createTestCa(t, 'one'), createTestCa(t, 'other')].map(({ ca }) => readFileSync(ca, 'utf8'))
  assert.ok(one !== undefined && other !== undefined)
  const joined = [Buffer.from(`\uFEFF${one}\uFEFF${other}`), Buffer.concat([derOf(one), derOf(other)])]
  for (const bytes of joined) {
    const pem = pemOf('ca', bytes)
    assert.equal(pem.match(/^-----BEGIN/gm)?.length, 2)
    tls.createSecureContext({ ca: pem })
  }
})

test('keys are read in every encoding that DER has for them', () => {
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const ec = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  const keys: readonly (readonly [PemPart, Buffer])[] = [
    ...(['pkcs8', 'pkcs1'] as const).map((type) => ['key', rsa.privateKey.export({ type, format: 'der' })] as const),
    ...(['pkcs8', 'sec1'] as const).map((type) => ['key', ec.privateKey.export({ type, format: 'der' })] as const),
    ...(['spki', 'pkcs1'] as const).map(
      (type) => ['publicKey', rsa.publicKey.export({ type, format: 'der' })] as const,
    ),
  ]
  for (const [part, der] of keys) (part === 'key' ? createPrivateKey : createPublicKey)(pemOf(part, der))
  const [privateKey, publicKey] = [keys[1]?.[1], keys[5]?.[1]]
  assert.ok(privateKey && publicKey && openSigner({ method: 'RS256', privateKey, publicKey }).ok)
})

test('input that is neither PEM nor DER is unchanged, even if it starts like DER', () => {
  for (const text of ['', '0', 'hello', '0\u0003ab', '0123456789']) assert.equal(pemOf('crl', Buffer.from(text)), text)
})
