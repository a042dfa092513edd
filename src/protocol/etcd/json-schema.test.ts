/** The table of JSON names against etcd's own .proto files, as the package etcd3 has them. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { loadSync } from '@grpc/proto-loader'
import { jsonFieldsOf } from './json-schema.ts'

type Descriptor = {
  readonly type: {
    readonly name: string
    readonly field: readonly {
      readonly name: string
      readonly number: number
      readonly label: string
      readonly type: string
      readonly typeName: string
    }[]
  }
}

const SCALARS: Readonly<Record<string, string>> = {
  TYPE_BOOL: 'bool',
  TYPE_BYTES: 'bytes',
  TYPE_STRING: 'string',
  TYPE_INT64: 'int64',
  TYPE_UINT64: 'uint64',
  TYPE_UINT32: 'uint32',
  TYPE_ENUM: 'enum',
  TYPE_MESSAGE: 'message',
}

test('fields have the names, numbers and types of the .proto files', () => {
  const directory = join(dirname(createRequire(import.meta.url).resolve('etcd3/package.json')), 'proto')
  const loaded = loadSync('rpc.proto', { includeDirs: [directory], keepCase: true })
  let compared = 0
  for (const [name, definition] of Object.entries(loaded)) {
    const fields = jsonFieldsOf(name.replace(/^.*\./, ''))
    if (!('type' in definition) || fields.length === 0) continue
    const { field } = (definition as unknown as Descriptor).type
    for (const { name: fieldName, number, label, type } of field) {
      const ours = fields.find((one) => one.name === fieldName)
      assert.deepEqual(
        [ours?.number, ours?.isRepeated, ours?.type.kind],
        [number, label === 'LABEL_REPEATED', SCALARS[type]],
        `${name}.${fieldName}`,
      )
      compared++
    }
  }
  assert.ok(compared > 100, `${compared} fields`)
})
