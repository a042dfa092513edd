/** Generators and samples of the peer frames of the feature level `lineage`. */
import fc from 'fast-check'
import { memberId } from '../../platform/base/index.ts'
import type { PeerFrame } from './peer-types.ts'

type Frames = { readonly [Type in 'mark' | 'markRequest' | 'addresses']: Extract<PeerFrame, { type: Type }> }

export const LINEAGE_FRAMES: { readonly [Type in keyof Frames]: fc.Arbitrary<Frames[Type]> } = {
  mark: fc.record({
    type: fc.constant('mark' as const),
    mark: fc.record({
      instance: fc.uint8Array({ minLength: 16, maxLength: 16 }),
      incarnation: fc.bigInt(0n, 2n ** 64n - 1n),
      processId: fc.bigInt(0n, 2n ** 64n - 1n),
      sequence: fc.nat(),
    }),
  }),
  markRequest: fc.record({ type: fc.constant('markRequest' as const) }),
  addresses: fc.record({
    type: fc.constant('addresses' as const),
    servers: fc.array(fc.record({ server: fc.bigInt(1n, 2n ** 64n - 1n).map(memberId), address: fc.string() })),
  }),
}

export const LINEAGE_SAMPLES: Frames = {
  mark: { type: 'mark', mark: { instance: new Uint8Array(16).fill(7), incarnation: 3n, processId: 9n, sequence: 2 } },
  markRequest: { type: 'markRequest' },
  addresses: { type: 'addresses', servers: [{ server: memberId(2n), address: '10.0.0.2:7701' }] },
}
