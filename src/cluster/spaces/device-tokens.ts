/**
 * Tokens by which devices read and write an available space. An application signs them for its own people, who are no
 * users of the cluster. Every server can check a token alone.
 *
 * Format: base 64 of the signature (32 bytes) and the message `DeviceToken`.
 */
import { concatBytes, fromBase64, toBase64 } from '../../platform/base/index.ts'
import { equalProofs, signForDevice } from '../../replication/transport/index.ts'
import type { DeviceToken } from '../../protocol/wire/index.ts'
import { decodeSignedDeviceToken, encodeSignedDeviceToken } from '../../protocol/wire/index.ts'

const SIGNATURE_BYTES = 32

export interface DeviceTokens {
  sign(token: DeviceToken): string
  /** Returns what the token says, or undefined if no server of this cluster has signed it. */
  open(token: string): DeviceToken | undefined
}

export function createDeviceTokens(clusterKey: Uint8Array): DeviceTokens {
  return {
    sign(token) {
      const said = encodeSignedDeviceToken(token)
      return toBase64(concatBytes([signForDevice(clusterKey, said), said]))
    },
    open(token) {
      const bytes = fromBase64(token)
      if (bytes === undefined || bytes.length <= SIGNATURE_BYTES) return undefined
      const said = bytes.subarray(SIGNATURE_BYTES)
      if (!equalProofs(bytes.subarray(0, SIGNATURE_BYTES), signForDevice(clusterKey, said))) return undefined
      const opened = decodeSignedDeviceToken(said)
      return opened.ok ? opened.value : undefined
    },
  }
}
