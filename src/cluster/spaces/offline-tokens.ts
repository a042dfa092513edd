/**
 * Access tokens for offline clients of an available space. An application issues them to its end users, who are not
 * cluster users. Any server can verify one locally.
 *
 * Format: base64 of the signature (32 bytes) and the message `DeviceToken`.
 */
import { concatBytes, fromBase64, toBase64 } from '../../platform/base/index.ts'
import { equalProofs, signOfflineToken } from '../../replication/transport/index.ts'
import { SIGNED_DEVICE_TOKEN, type DeviceToken } from '../../protocol/wire/index.ts'
import type { Keyring } from '../member/index.ts'

const SIGNATURE_BYTES = 32

export interface DeviceTokens {
  sign(token: DeviceToken): string
  /** The token's claims, or undefined if its signature is invalid. */
  open(token: string): DeviceToken | undefined
}

export function createDeviceTokens(keys: Keyring): DeviceTokens {
  return {
    sign(token) {
      const claims = SIGNED_DEVICE_TOKEN.encode(token)
      return toBase64(concatBytes([signOfflineToken(keys.signing, claims), claims]))
    },
    open(token) {
      const bytes = fromBase64(token)
      if (bytes === undefined || bytes.length <= SIGNATURE_BYTES) return undefined
      const claims = bytes.subarray(SIGNATURE_BYTES)
      const signature = bytes.subarray(0, SIGNATURE_BYTES)
      if (!keys.verify('offline-token', (key) => equalProofs(signature, signOfflineToken(key, claims))))
        return undefined
      const decoded = SIGNED_DEVICE_TOKEN.decode(claims)
      return decoded.ok ? decoded.value : undefined
    },
  }
}
