/** Tests that ambiguous delete requests delete nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TestRequest, Service, versioningBody } from './service.testkit.ts'

const many = (object: string, fields: TestRequest['fields'] = {}): TestRequest => ({
  body: `<Delete><Object>${object}</Object></Delete>`,
  fields,
})
const LONG_AGO = { 'if-unmodified-since': 'Thu, 01 Jan 2015 00:00:00 GMT' }

test('a deletion with an ambiguous key, version or condition is rejected', () => {
  const rejected: readonly (readonly [line: string, sent: TestRequest, outcome: string])[] = [
    ['DELETE /photos/a?versionId=', {}, '400 InvalidArgument'],
    ['DELETE /photos/a?versionId=1&versionId=null', {}, '400 InvalidArgument'],
    ['DELETE /photos/a', { fields: LONG_AGO }, '501 NotImplemented'],
    ['POST /photos?delete', many('<Key>a</Key><VersionId> </VersionId>'), '400 InvalidArgument'],
    ['POST /photos?delete', many('<Key>a</Key><Key>b</Key>'), '400 MalformedXML'],
    ['POST /photos?delete', many('<Key>a<b/></Key>'), '400 MalformedXML'],
    ['POST /photos?delete', many('<Key>a</Key><VersionId><Id>1</Id></VersionId>'), '400 MalformedXML'],
    ['POST /photos?delete', many('<Key>&#xD800;</Key>'), '400 MalformedXML'],
    ['POST /photos?delete', many('<Key>a</Key><ETag>other</ETag>'), '501 NotImplemented'],
    [
      'POST /photos?delete',
      many('<Key>a</Key></Object><VersionId>1</VersionId><Object><Key>b</Key>'),
      '501 NotImplemented',
    ],
    ['POST /photos?delete', many('<Key>a</Key>', { 'if-match': 'other' }), '501 NotImplemented'],
    ['PUT /photos?versioning', versioningBody('Suspended</Status><Status>Enabled'), '400 MalformedXML'],
  ]
  for (const keepsVersions of [false, true]) {
    const service = Service.withBucket()
    if (keepsVersions) service.must('PUT /photos?versioning', versioningBody('Enabled'))
    for (const key of ['a', '%EF%BF%BD']) service.must(`PUT /photos/${key}`)
    const revision = service.store.revision()
    for (const [line, sent, outcome] of rejected)
      assert.equal(service.ask(line, sent).outcome, outcome, `${line} ${String(sent.body)}`)
    assert.equal(service.store.revision(), revision)
  }
})

test('DeleteObjects takes keys exactly as they were sent', () => {
  const service = Service.withBucket()
  for (const key of ['a', '%20a%20', '%3Cb%3E', '%F0%9F%90%88']) service.must(`PUT /photos/${key}`)
  for (const key of [' a ', '<![CDATA[<b>]]>', '&#xD83D;&#xDC08;'])
    service.must('POST /photos?delete', many(`<Key>${key}</Key>`))
  assert.deepEqual(
    service.space.under('o/').map(([key]) => key),
    ['o/photos/a'],
  )
})
