import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, ok, utf8 } from '../../../platform/base/index.ts'
import * as wire from '../../../protocol/wire/index.ts'
import { encodeBucketPolicy, policyKey } from '../../metadata/index.ts'
import { Service, valueOf } from '../service.testkit.ts'
import { parsePolicy } from './policy-document.ts'

const ARN = 'arn:aws:s3:::photos'
const STATEMENT = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `${ARN}/a/*` }
const policy = (change: object = {}, top: object = {}): string =>
  JSON.stringify({ Version: '2012-10-17', Statement: [{ ...STATEMENT, ...change }], ...top }, null, 2)

const publicIn = (service: Service, bucket: string = 'photos'): readonly string[] | undefined =>
  service.entries('listBuckets').find(({ name }) => name === bucket)?.publicPrefixes

function change(service: Service, method: 'makePublic' | 'makePrivate', prefix: string, bucket = 'photos'): unknown {
  const response = service.call(wire.OBJECT_PATHS[method], wire.PUBLIC_ACCESS_REQUEST.encode({ bucket, prefix }))
  return typeof response === 'string' ? response : valueOf(wire.PUBLIC_ACCESS_RESPONSE.decode(response)).prefixes
}

test('the policies of tutorials and Terraform are accepted', () => {
  for (const [document, prefixes] of [
    [policy({ Sid: 'PublicRead', Resource: `${ARN}/*` }, { Id: 'x' }), ['']],
    [policy({ Principal: { AWS: ['*'] }, Action: ['s3:GetObject'] }), ['a/']],
    [policy({ Principal: { AWS: '*' }, Resource: [ARN, `${ARN}/b*`, `${ARN}/b/c/*`, `${ARN}/é:"/*`] }), ['b', 'é:"/']],
    [JSON.stringify({ Statement: STATEMENT }), ['a/']],
    [policy({}, { Statement: [{ ...STATEMENT, Resource: `${ARN}/b/*` }, STATEMENT] }), ['a/', 'b/']],
  ] as const)
    assert.deepEqual(parsePolicy('photos', utf8(document)), ok({ prefixes, document: utf8(document) }))
})

test('any other policy is rejected whole', () => {
  const service = Service.withBucket()
  service.must('PUT /photos?policy', { body: policy({ Resource: `${ARN}/old/*` }) })
  const resources = ['/a.png', '/a/*.png', '/*/a/*', '/a?/*', '/${aws:username}/*', '*', '', '-2/*', '/\ud800*']
  for (const body of [
    ...resources.map((resource) => policy({ Resource: ARN + resource })),
    ...['*', [], undefined, [`${ARN}/a/*`, 'arn:aws:s3:::films/*']].map((Resource) => policy({ Resource })),
    ...['s3:*', 's3:Get*', 's3:GetObjectVersion', ['s3:GetObject', 's3:ListBucket'], []].map((Action) =>
      policy({ Action }),
    ),
    ...[{ AWS: 'ann' }, { AWS: '*', Service: '*' }, { AWS: [] }, {}, undefined].map((Principal) =>
      policy({ Principal }),
    ),
    policy({ Effect: 'Deny' }),
    policy({ Condition: { IpAddress: { 'aws:SourceIp': '192.0.2.0/24' } } }),
    policy({ NotResource: `${ARN}/a/secret/*` }),
    policy({}, { Statement: [STATEMENT, { ...STATEMENT, Effect: 'Deny' }] }),
    policy({}, { Statement: [] }),
    policy({}, { Version: '2030-01-01' }),
    policy({}, { Statements: [] }),
    policy({ Sid: 'x'.repeat(20_480) }),
    policy().replace('"Effect"', '"Effect": "Deny", "Effect"'),
    '',
    '<Policy/>',
  ])
    assert.equal(service.ask('PUT /photos?policy', { body }).outcome, '400 MalformedPolicy', body)
  assert.deepEqual(publicIn(service), ['old/'])
})

test('a policy is returned as it was sent, and is deleted with its bucket', () => {
  const service = Service.withBucket()
  assert.equal(service.ask('GET /photos?policy').outcome, '404 NoSuchBucketPolicy')
  assert.equal(service.ask('PUT /films?policy', { body: policy() }).outcome, '404 NoSuchBucket')
  for (const deletion of ['DELETE /photos?policy', 'DELETE /photos']) {
    assert.equal(service.ask('PUT /photos?policy', { body: policy() }).outcome, '204')
    assert.equal(service.must('GET /photos?policy').text, policy())
    service.must(deletion)
    service.must('PUT /photos')
    assert.deepEqual([publicIn(service), service.ask('GET /photos?policy').outcome], [[], '404 NoSuchBucketPolicy'])
  }
})

test('prefixes are added and removed exactly, or the call fails', () => {
  const service = Service.withBucket()
  for (const [method, prefix, result] of [
    ['makePublic', 'b/1/', ['b/1/']],
    ['makePublic', 'b/2/', ['b/1/', 'b/2/']],
    ['makePublic', '\ufeff', ['b/1/', 'b/2/', '\ufeff']],
    ['makePrivate', 'b/1/x/', 'invalid-request'],
    ['makePrivate', 'b/*', 'invalid-request'],
    ['makePublic', 'c/*', 'invalid-request'],
    ['makePrivate', 'b/', ['\ufeff']],
    ['makePublic', '', ['']],
    ['makePrivate', 'b/', 'invalid-request'],
    ['makePrivate', '', []],
  ] as const)
    assert.deepEqual(change(service, method, prefix), result, `${method} ${prefix}`)
  change(service, 'makePublic', 'a/')
  assert.deepEqual(valueOf(parsePolicy('photos', service.must('GET /photos?policy').body)).prefixes, ['a/'])
  for (const name of ['console', 'metrics', 'health']) {
    service.entries('createBucket', { name })
    assert.equal(change(service, 'makePublic', 'a/', name), 'invalid-request')
    const body = policy().replace('photos', name)
    assert.equal(service.ask(`PUT /${name}?policy`, { body }).outcome, '400 InvalidRequest')
  }
  assert.equal(change(service, 'makePublic', '', 'films'), 'invalid-request')
})

test('a change of the policy does not undo a concurrent one', () => {
  const service = Service.withBucket()
  change(service, 'makePublic', 'secret/')
  let requests = 0
  service.onRequest = () => {
    if (++requests === 2) service.plant(policyKey('photos'), encodeBucketPolicy({ prefixes: ['b/'], document: EMPTY }))
  }
  assert.deepEqual(change(service, 'makePublic', 'a/'), ['a/', 'b/'])
})

test('an object that is written after its prefix became private is not served', () => {
  const service = Service.withBucket()
  service.must('PUT /photos/a/cat', { body: 'secret' })
  change(service, 'makePublic', 'a/')
  assert.equal(service.ask('GET /photos/a/cat', { isUnsigned: true }).text, 'secret')
  let requests = 0
  service.onRequest = () => {
    if (++requests === 2) service.plant(policyKey('photos'), encodeBucketPolicy({ prefixes: ['b/'], document: EMPTY }))
  }
  assert.equal(service.ask('GET /photos/a/cat', { isUnsigned: true }).outcome, '404 NotPublic')
  service.onRequest = () => 'lost before'
  assert.equal(service.ask('GET /photos/b/cat', { isUnsigned: true }).outcome, '503 ServiceUnavailable')
})

test('only root changes a policy, and every user may read what is public', () => {
  const service = Service.withBucket(['ann', 'bob'])
  const [ann = '', bob = ''] = ['ann', 'bob'].map((user) => service.entries('createKey', {}, user)[0]?.name)
  service.entries('allow', { name: 'photos', user: 'ann', right: 3 })
  for (const key of ['a/cat', 'b/cat']) service.must(`PUT /photos/${key}`, { body: 'meow' })
  service.must('PUT /photos?policy', { body: policy() })
  for (const method of ['PUT', 'DELETE'])
    assert.equal(service.ask(`${method} /photos?policy`, { body: policy(), key: ann }).outcome, '403 AccessDenied')
  assert.equal(service.must('GET /photos/a/cat', { key: bob }).text, 'meow')
  for (const path of [
    '/b/cat',
    '/a/dog',
    '/a/cat?versionId=null',
    '/a/cat?response-expires=0',
    '?policy',
    '?prefix=a/',
  ])
    assert.equal(service.ask(`GET /photos${path}`, { key: bob }).outcome, '403 AccessDenied', path)
})
