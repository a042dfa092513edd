import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { uploadRequest } from './presigned-uploads.ts'

test('only the operations of an upload are presigned, with an origin and no headers but metadata', () => {
  const isSigned = (origin: string, operation: string, name: string, value: string): boolean =>
    uploadRequest(origin, { operation, uploadId: '', partNumber: 0, metadata: [{ name, value: utf8(value) }] }).ok
  assert.equal(isSigned('https://app', 'PutObject', 'x-amz-meta-by', 'Zoë'), true)
  assert.equal(isSigned('', 'PutObject', 'x-amz-meta-by', 'ann'), false)
  assert.equal(isSigned('https://app', 'DeleteObject', 'x-amz-meta-by', 'ann'), false)
  assert.equal(isSigned('https://app', 'PutObject', 'x-amz-copy-source', 'secrets/a'), false)
  assert.equal(isSigned('https://app', 'PutObject', 'x-amz-meta-by', 'ann\nhost:other'), false)
})
