/** The client ids and sequence numbers under which batches are sent. */
import { fromBase64, toBase64 } from '../../platform/base/index.ts'
import type { DeviceState } from './state.ts'
import type { Identity, Sender, DeviceEnvironment } from './types.ts'

const DEVICE_BYTES = 16

export function newSender({ random }: Pick<DeviceEnvironment, 'random'>): Sender {
  return { device: toBase64(random.bytes(DEVICE_BYTES)), number: 0, attempt: 0, safe: 0 }
}

/**
 * The fallback sender, used after the store fails, since an unpersisted batch number could be reused. Its id is derived
 * from the stored identity, so the next session can query the servers about it.
 */
export function fallbackSenderOf({ device, substitute }: Pick<Identity, 'device' | 'substitute'>): Sender {
  const bytes = fromBase64(device) ?? new Uint8Array(DEVICE_BYTES)
  return { device: substitute ?? toBase64(bytes.map((byte) => byte ^ 0xff)), number: 0, attempt: 1, safe: 0 }
}

/**
 * Whether servers have accepted a batch under the fallback id. If they rejected the id as a clone, an earlier session
 * used it.
 */
export function isFallbackKnown({ identity, substitute }: Pick<DeviceState, 'identity' | 'substitute'>): boolean {
  return substitute !== undefined && (substitute.number > 0 || substitute.device !== fallbackSenderOf(identity).device)
}

/**
 * The identity fields for a new client id. A failed commit may leave the old or the new identity, and both must lead to
 * the same fallback id. So that id changes only once servers know it (`isKnown`).
 */
export function renewedIdentity(
  { identity, surroundings }: Pick<DeviceState, 'identity' | 'surroundings'>,
  isKnown: boolean,
): Pick<Identity, 'device' | 'number' | 'safe' | 'substitute'> {
  const { device, number, safe } = newSender(surroundings)
  return { device, number, safe, substitute: isKnown ? undefined : fallbackSenderOf(identity).device }
}

export const senderOf = ({ substitute, identity }: DeviceState): Sender => substitute ?? identity

export const isFallback = ({ substitute }: DeviceState, device: string): boolean => substitute?.device === device

export function setSender(state: DeviceState, device: string, changes: Partial<Sender>): void {
  const { substitute } = state
  if (substitute?.device === device) state.substitute = { ...substitute, ...changes }
  else state.identity = { ...state.identity, ...changes }
}
