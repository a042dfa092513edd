import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isBucketLocation } from './backup-location.ts'

test('a location is a bucket, plainly a path, or refused', () => {
  assert.equal(isBucketLocation('s3://backups/every night'), true)
  const paths = [
    'backups',
    '/mnt/a:b',
    './gs:/x',
    './~',
    'C:\\backups',
    'd:/x',
    's3/x',
    'shop-2026-03-01T14:30:00+01:00.skein',
  ]
  for (const path of paths) assert.equal(isBucketLocation(path), false, path)
  const urls = [
    'S3://b',
    'gs://b',
    'https://b/x',
    's3:/b',
    's3:b',
    's3//b',
    'arn:aws:s3:::b',
    'b.s3.amazonaws.com/x',
    'storage.googleapis.com/b',
  ]
  const remotes = ['ann@host:/srv', 'minio:9000/b', '10.0.0.15:9000/b', 'remote:b']
  const unexpanded = [
    '"s3://b"',
    "'backups'",
    ' s3://b',
    's3://b/x\r',
    '~/backups',
    '$HOME/x',
    '${TARGET}',
    '%TEMP%\\x',
  ]
  for (const text of [...urls, ...remotes, ...unexpanded])
    assert.throws(() => isBucketLocation(text), { code: 'invalid-request' }, text)
})

test('the refusal of a URL has no password', () => {
  assert.throws(
    () => isBucketLocation('https://ann:a/secret@host/b'),
    ({ message }: Error) => !message.includes('secret'),
  )
})
