/** What a client says about itself when it connects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../lab/index.ts'
import { VERSION } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { DESCRIBE_PATH, SPACE_METADATA } from '../../protocol/wire/index.ts'
import { handshake } from './handshake.ts'
import type { Transport } from './transport.ts'

test('the handshake names the client’s release beside its space, and has no user-agent', () => {
  const { world } = createSimulation({ seed: 1, yieldMacrotask }).process('client')
  const sent: unknown[] = []
  const open: Transport['open'] = ({ path, metadata }) => void sent.push([path, Object.fromEntries(metadata)])
  const metadata = new Map([[SPACE_METADATA, 'orders']])
  handshake(world, { open } as Transport, { address: 'S1:2379', timeoutMs: 1_000, metadata }, () => assert.fail())
  assert.deepEqual(sent, [[DESCRIBE_PATH, { 'skein-space': 'orders', 'skein-client-version': VERSION }]])
  assert.equal(metadata.size, 1, 'other calls share this map')
})
