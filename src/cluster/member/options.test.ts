import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveOptions } from './options.ts'

test('an invalid cluster list is rejected with the reason', () => {
  const [one, two] = [
    { name: 'S1', address: 'a:1' },
    { name: 'S2', address: 'b:1' },
  ] as const
  const why = (cluster: readonly { name: string; address: string }[]): string => {
    const common = { name: 'S1', dataDirectory: 'd', listen: 'a:1', clusterKey: new Uint8Array(32), insecure: true }
    const settled = resolveOptions({ ...common, cluster })
    return settled.ok ? 'none' : settled.error.message
  }
  assert.equal(why([one, two]), 'none')
  assert.match(why([two]), /names S2, but not this server/)
  assert.match(why([one, { ...two, name: 'S1' }]), /names a server twice: S1, S1/)
  assert.match(why([one, { ...two, address: 'a:1' }]), /has an address twice: a:1, a:1/)
})

test('the lazy replication delay must be a number from 0 to 100', () => {
  const common = { name: 'S1', dataDirectory: 'd', listen: '127.0.0.1:1', join: ['127.0.0.1:2'] }
  const delayOf = (spareCopyDelayMs: unknown): unknown => {
    const settled = resolveOptions({ ...common, spareCopyDelayMs } as never)
    return settled.ok ? settled.value.spareCopyDelayMs : settled.error.code
  }
  assert.deepEqual([undefined, 0, 100].map(delayOf), [5, 0, 100])
  for (const wrong of [-1, 101, Number.NaN, '5']) assert.equal(delayOf(wrong), 'invalid-request')
})
