/** Tests that files and variables, as people really save them, are read like clean ones or are refused by name. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { rootCertificates } from 'node:tls'
import { Skein } from '../index.ts'
import { readLinkKey } from '../ops/node/sites/index.ts'
import { toHex, type SkeinError } from '../platform/base/index.ts'
import { secretVariable, variable } from '../platform/world/node/index.ts'
import { accessKeyOf } from '../ops/node/targets/aws-credentials.ts'
import { s3SettingsOf } from '../ops/node/targets/index.ts'
import { freePortRange, temporaryDirectory } from './cli.testkit.ts'
import { readPemFile } from './option-files.ts'
import { readSettings } from './server/etcd-settings.ts'
import { translateForData } from './server/etcd.ts'
import { readClusterKey } from './server/server.ts'

const temporary = temporaryDirectory()
after(() => temporary.remove())

function saved(content: string | Uint8Array): string {
  const path = join(temporary.path, 'saved')
  writeFileSync(path, content)
  return path
}

const IS_UTF16 = /saved is UTF-16: save it as UTF-8/
const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le')

test('a variable loses its line end, padding and quotes, and a password keeps its spaces', () => {
  for (const X of ['a b', 'a b\n', 'a b\r\n', ' a b\t', '"a b"\r', "'a b'", '“a b”', '\uFEFFa b\u00A0\u200B'])
    assert.equal(variable('X', { X }), 'a b', JSON.stringify(X))
  assert.equal(variable('X', { X: '\r' }), undefined)
  assert.throws(() => variable('X', { X: 'a\nb' }), /variable X has more than one line/)
  assert.equal(secretVariable('X', { X: 'root:"pass word" \r\n' }), 'root:"pass word" ')
  assert.equal(readSettings([], { ETCD_NAME: '"one"\r' }).values.get('name'), 'one')
})

test('a server that an earlier release named with a line end keeps its name', async () => {
  const variables = { ETCD_NAME: 'one\n', ETCD_DATA_DIR: join(temporary.path, 'named') }
  assert.equal((await translateForData([], variables)).name, 'one')
  const listen = `127.0.0.1:${await freePortRange(1)}`
  const server = await Skein.start({ name: 'one\n', dataDirectory: variables.ETCD_DATA_DIR, listen, thread: false })
  await server.stop()
  assert.equal((await translateForData([], variables)).name, 'one\n')
})

test('a data directory that an earlier release named with a line end stays in use', () => {
  const path = `${saved('')}\r`
  assert.equal(readSettings([], { ETCD_DATA_DIR: path }).values.get('data-dir'), path.trim())
  writeFileSync(path, '')
  assert.equal(readSettings([], { ETCD_DATA_DIR: path }).values.get('data-dir'), path)
})

const settingsOf = (variables: Record<string, string>) => ({
  signer: { region: s3SettingsOf('s3://b', { variables }).region, ...accessKeyOf(undefined, variables, '') },
})
const KEY = { id: 'ID', secret: 'a#b;c/d=', region: 'eu-west-1' }

test('AWS variables may end in a line end, and one that cannot be sent is named', () => {
  const variables = { AWS_ACCESS_KEY_ID: 'ID\n', AWS_SECRET_ACCESS_KEY: `${KEY.secret}\r`, AWS_REGION: 'eu-west-1\r' }
  assert.deepEqual(settingsOf(variables).signer, KEY)
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SESSION_TOKEN', 'AWS_REGION', 'AWS_ENDPOINT_URL', 'AWS_CA_BUNDLE'])
    assert.throws(() => settingsOf({ ...variables, [name]: 'a–b' }), new RegExp(name))
})

test('the credentials file may have comments, quotes and colons', () => {
  const signerOf = (content: string | Uint8Array, AWS_PROFILE = '', AWS_DEFAULT_PROFILE = ''): unknown =>
    settingsOf({
      AWS_REGION: KEY.region,
      AWS_PROFILE,
      AWS_DEFAULT_PROFILE,
      AWS_SHARED_CREDENTIALS_FILE: saved(content),
    }).signer
  const clean = `[default]\naws_access_key_id = ID\naws_secret_access_key = ${KEY.secret}\n[other]\naws_access_key_id = NO\n`
  const variants = [
    `\uFEFF${clean}`,
    clean.replace('[other]', '[other'),
    clean.replaceAll('\n', ' # note\n'),
    clean.replaceAll(/= (.*)/g, '= "$1" ; note'),
    clean.replaceAll(' = ', ': '),
    clean.replaceAll(' ', '\u00A0'),
    clean.replaceAll('\n', '\r'),
    `export AWS_ACCESS_KEY_ID=ID\nexport AWS_SECRET_ACCESS_KEY='${KEY.secret}'\n`,
  ]
  for (const content of variants) assert.deepEqual(signerOf(content), KEY, JSON.stringify(content))
  assert.throws(() => signerOf(utf16(clean)), IS_UTF16)
  assert.deepEqual(signerOf(clean.replace('default', 'profile work'), 'work\n'), KEY)
  assert.deepEqual(signerOf(clean.replace('default', 'work'), '', 'work'), KEY)
  assert.deepEqual(signerOf(clean, 'default', 'other'), KEY)
  assert.throws(() => signerOf(clean, 'other'), /saved has none for \[other\], which needs aws_secret_access_key/)
})

/** A DER element with a two-byte length. */
function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(parts)
  return Buffer.concat([Uint8Array.of(tag, 0x82, body.length >> 8, body.length & 0xff), body])
}

test('a CA file is read in every common form, and one without a certificate is named', () => {
  const pems = rootCertificates.slice(0, 2)
  const raws = pems.map((pem) => new X509Certificate(pem).raw)
  const clean = `${pems.join('\n')}\n`
  const signedData = der(
    0x30,
    Buffer.from('0201013100300b06092a864886f70d010701', 'hex'),
    der(0xa0, ...raws),
    Uint8Array.of(0x31, 0),
  )
  const pkcs7 = der(0x30, Buffer.from('06092a864886f70d010702', 'hex'), der(0xa0, signedData))
  const variants = [
    `\uFEFF${clean}`,
    clean.replaceAll(/^/gm, '    '),
    clean.replaceAll('\n', ' '),
    JSON.stringify(clean),
    pems.join(''),
    Buffer.from(clean).toString('base64'),
    Buffer.concat(raws),
    pkcs7,
    `-----BEGIN PKCS7-----\n${pkcs7.toString('base64')}\n-----END PKCS7-----\n`,
  ]
  for (const [i, content] of variants.entries()) {
    const blocks = readPemFile('ca', saved(content), '--tls-ca').match(/^-----BEGIN CERTIFICATE-----\n[^-]+.*$/gm) ?? []
    assert.deepEqual(
      blocks.map((pem) => new X509Certificate(pem).raw),
      raws,
      `variant ${i}`,
    )
  }
  assert.throws(() => readPemFile('ca', saved(utf16(clean)), '--tls-ca'), IS_UTF16)
  for (const content of ['', '<html>', clean.slice(0, 300), pkcs7.subarray(0, 300)])
    assert.throws(() => readPemFile('ca', saved(content), '--tls-ca'), /saved has no certificate/)
})

test('a cluster key survives editors, and a damaged one is not to be replaced by a new one', () => {
  const hex = '0123456789abcdef'.repeat(4)
  for (const content of [
    `\uFEFF${hex}\r\n`,
    `"${hex}"`,
    `${hex.slice(0, 60)}\n${hex.slice(60)}`,
    `\u200B${hex.toUpperCase()}`,
  ])
    assert.equal(toHex(readClusterKey(saved(content))), hex)
  assert.throws(() => readClusterKey(saved(utf16(hex))), IS_UTF16)
  assert.throws(
    () => readClusterKey(saved(hex.slice(1))),
    ({ message, hint }: SkeinError) => message.endsWith('has 63 characters') && hint.startsWith('Copy the key again'),
  )
})

test('the key file of a link is JSON in UTF-8', () => {
  const key = { format: 1, space: 'notes', sites: ['a', 'b'], marker: '0'.repeat(16), secret: '1'.repeat(64) }
  const clean = JSON.stringify(key, undefined, 2)
  assert.deepEqual(readLinkKey(saved(`\uFEFF${clean}`)), key)
  assert.throws(() => readLinkKey(saved(utf16(clean))), IS_UTF16)
  assert.throws(() => readLinkKey(saved(clean.slice(0, -9))), /saved is not the key file of a link: it is not JSON/)
})
