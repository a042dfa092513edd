/** With the AWS SDK's signer as the oracle: a server accepts whatever that signs, and nothing that was changed since. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GetObjectCommand, S3 } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import fc from 'fast-check'
import { Skein } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'

const RUNS = { seed: Number(process.env['SKEIN_SEED'] ?? 1), numRuns: Number(process.env['SKEIN_SEEDS'] ?? 60) }
const Bucket = 'notes'

const ascii = fc.integer({ min: 0x20, max: 0x7e }).map((code) => String.fromCharCode(code))
const textWith = (...units: readonly string[]): fc.Arbitrary<string> =>
  fc.string({ unit: fc.oneof(ascii, fc.constantFrom(...units)), minLength: 1 })
const headerValue = textWith(' ', '\t', ' \t ', '"', ',', 'é', '\u00a0', '\u0085')
const urlText = textWith(' ', '\t', '+', '%2F', '/', '//', '&', '=', '~', '*', 'à', '日', '🧶')
const headerName = fc.stringMatching(/^[a-c0-1_.!~-]{1,4}$/)
const requests = fc.record({
  // URL parsers would resolve dot segments after the signing.
  Key: urlText.filter((key) => !/(?:^|\/)\.\.?(?:\/|$)/.test(key)),
  Metadata: fc.dictionary(headerName, headerValue, { maxKeys: 3 }),
  // Not Content-Disposition, in which Node.js itself replaces what is not ASCII.
  ContentLanguage: headerValue,
  Body: fc.constantFrom<string | Buffer>('text', Buffer.from('text')),
  query: urlText,
})

test('generated keys, headers and queries have the SDK’s signature', async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const client = Skein.connect({ endpoints: cluster.endpoints })
  await client.buckets.create(Bucket)
  const { id: accessKeyId, secret: secretAccessKey } = await client.accessKeys.create()
  client.close()
  const endpoint = `http://${cluster.endpoints[0]}`
  const options = { endpoint, region: 'us-east-1', forcePathStyle: true, credentials: { accessKeyId, secretAccessKey } }
  const [s3, changing] = [new S3(options), new S3(options)]
  t.after(() => [s3, changing].forEach((one) => one.destroy()))
  changing.middlewareStack.add(
    (next) => async (args) => {
      ;(args.request as { headers: Record<string, string> }).headers['content-language'] += '\tx'
      return next(args)
    },
    { step: 'deserialize' },
  )
  const property = fc.asyncProperty(requests, async ({ query, ...put }) => {
    const { Key } = put
    await s3.putObject({ Bucket, ...put })
    await assert.rejects(changing.putObject({ Bucket, ...put }), { name: 'SignatureDoesNotMatch' })
    await s3.copyObject({ Bucket, Key: 'the copy of it', CopySource: `${Bucket}/${encodeURIComponent(Key)}` })
    await s3.listObjectsV2({ Bucket, Prefix: Key, StartAfter: query, Delimiter: query })
    const get = new GetObjectCommand({ Bucket, Key, ResponseContentDisposition: query })
    assert.equal(await (await fetch(await getSignedUrl(s3, get))).text(), 'text')
  })
  await fc.assert(property, RUNS)
})
