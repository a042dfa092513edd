/** Tests that the header support table covers AWS's reference and matches `docs/reference/s3-compatibility.md`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import * as aws from '@aws-sdk/client-s3'
import type { S3Request } from './request.ts'
import { LISTED_NAMES, supportOf } from './header-support.ts'
import { routeRequest } from './router.ts'

const askOf = (
  method: string,
  path: string,
  query: string,
  fields: Readonly<Record<string, string>> = {},
): S3Request => ({
  method,
  bucket: 'photos',
  key: path.includes('{Key+}') ? 'cat' : '',
  origin: '',
  path,
  parameters: new Map(new URLSearchParams(query)),
  fields: new Map(Object.entries(fields)),
  accessKey: '',
  user: undefined,
  right: 'read',
  untilMs: 0,
})

/** An operation in the AWS SDK: its method, path, query, headers and parameters. */
type Known = {
  readonly name: string
  readonly http: readonly [method: string, target: string]
  readonly names: readonly string[]
}

/** Reads the AWS SDK's schema, in which an operation is `[9, namespace, name, traits, input, output]`. */
function knownOperations(): readonly Known[] {
  return Object.values(aws).flatMap((schema: unknown) => {
    if (!Array.isArray(schema) || schema[0] !== 9) return []
    const [, , name, { http }, input] = schema
    const members: readonly unknown[] = input()[5]
    const names = members.flatMap((member) => {
      const traits: unknown = Array.isArray(member) ? member[1] : undefined
      if (typeof traits !== 'object' || traits === null) return []
      const { httpHeader, httpQuery, httpPrefixHeaders } = traits as Readonly<Record<string, string | undefined>>
      return [httpHeader, httpQuery, httpPrefixHeaders && `${httpPrefixHeaders}x`].flatMap((one) => one || [])
    })
    return [{ name, http, names }]
  })
}

const isServed = ({ http: [method, target], names }: Known): boolean => {
  const [path = '', query = ''] = target.split('?')
  const needed = names.filter((name) => name === 'uploadId' || (name === 'partNumber' && method === 'PUT'))
  return routeRequest(askOf(method, path, [query, ...needed].join('&'))).ok
}

test('the support table lists every AWS header and parameter of the implemented operations', () => {
  // Directory buckets are another service of AWS, whose listing looks like one of ordinary buckets.
  const served = knownOperations().filter(
    (supported) => supported.name !== 'ListDirectoryBuckets' && isServed(supported),
  )
  const names = served.map(({ name }) => name)
  for (const name of ['PutObject', 'UploadPartCopy', 'ListObjectsV2', 'CreateBucket', 'DeleteObjects', 'ListParts'])
    assert.ok(names.includes(name), name)
  assert.ok(!names.includes('PutObjectTagging') && !names.includes('GetBucketWebsite'))
  const open = served.flatMap(({ name, names: all }) =>
    all.filter((one) => supportOf(one) === undefined).map((one) => `${name}: ${one}`),
  )
  assert.deepEqual(open, [])
})

test('docs/reference/s3-compatibility.md has the same list', () => {
  const page = readFileSync(new URL('../../../../docs/reference/s3-compatibility.md', import.meta.url), 'utf8')
  const section = page.slice(page.indexOf('## Headers and parameters')).split('\n## ')[0] ?? ''
  const wordsIn = (text: string): readonly string[] => Array.from(text.matchAll(/`([^`]+)`/g), ([, word = '']) => word)
  const [, , served = '', , taken = '', , rejected = ''] = section.split('\n\n')
  const decided = (wanted: 'served' | 'taken'): readonly string[] =>
    LISTED_NAMES.filter((name) => supportOf(name) === wanted)
  assert.deepEqual(wordsIn(served), decided('served'))
  assert.deepEqual(wordsIn(taken), decided('taken'))
  const refusals = LISTED_NAMES.flatMap((name) => {
    const decision = supportOf(name)
    return typeof decision === 'object' ? [name].concat(decision.fits ?? []) : []
  })
  assert.deepEqual(wordsIn(rejected), refusals)
})
