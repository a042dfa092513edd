/** The notary's HTTP client. It verifies every response against the notary's key. */
import { failure, SkeinError, toHex } from '../../platform/base/index.ts'
import { readCheckpoint } from './checkpoint.ts'
import { invalid } from './invalid.ts'
import { hashOfChange, type Change } from './leaf.ts'
import { readKey } from './signed-note.ts'
import { verifyExtension, verifyProof } from './verify.ts'
import { httpGet } from './web.ts'

/** The options of `openNotary`. */
export type NotaryOptions = {
  /** The address of the notary, such as `http://notary.example:7790`. */
  readonly url: string
  /** The notary's public key, obtained from its operator. */
  readonly key: string
}

/** The options of a call to a notary. */
export type NotaryCallOptions = {
  /** Cancels the call. */
  readonly signal?: AbortSignal
}

/** A client of a `skein notary` server. */
export interface Notary {
  /**
   * Fetches and verifies the inclusion proof of a change, sending only its hash. Rejects with `timed-out` if the change
   * does not reach the notary within seconds, and with `not-found` if the notary has no such change.
   *
   * ```ts
   * const { revision } = await client.put('role/ann', 'admin')
   * const proof = await notary.prove({ key: 'role/ann', value: 'admin', revision })
   * ```
   */
  prove(change: Change, options?: NotaryCallOptions): Promise<string>
  /**
   * Fetches the latest signed checkpoint. Pass a saved one as `earlier` to verify consistency: the call rejects with
   * `proof-invalid` if the log was rewritten.
   */
  checkpoint(earlier?: string, options?: NotaryCallOptions): Promise<string>
}

/** Creates a notary client. Throws `proof-invalid` if the key is malformed. */
export function openNotary({ url, key }: NotaryOptions): Notary {
  const base = url.replace(/\/+$/, '')
  const keys = [key]
  const trustedKeys = keys.map(readKey)
  return {
    async prove(change, { signal } = {}) {
      const leaf = toHex(hashOfChange(change))
      const proof = await fetchText(`${base}/proof?revision=${change.revision}&leaf=${leaf}`, signal)
      await verifyProof(proof, change, keys)
      return proof
    },
    async checkpoint(earlier, { signal } = {}) {
      if (earlier === undefined) {
        const checkpoint = await fetchText(`${base}/checkpoint`, signal)
        await readCheckpoint(checkpoint, trustedKeys)
        return checkpoint
      }
      const { size } = await readCheckpoint(earlier, trustedKeys)
      const extension = await fetchText(`${base}/extension?old=${size}`, signal)
      await verifyExtension(extension, earlier, keys)
      return extension.slice(extension.indexOf('\n\n') + 2)
    },
  }
}

const EXACTLY = 'Give key, value and revision exactly as they were written, and ask a notary of this space.'

/** What a notary's response contains, by status. A success ends with a whole signature line. */
const NOTARY_BODIES: Readonly<Record<number, RegExp>> = {
  200: /\n\u2014 \S+ \S+\n$/,
  404: / revision \d/,
  409: /^it has signed \d/,
}

async function fetchText(url: string, signal: AbortSignal | undefined): Promise<string> {
  const { status, text } = await httpGet(url, signal).catch((cause: unknown) => {
    const code = signal?.aborted === true ? 'cancelled' : 'unreachable'
    throw new SkeinError(failure(code, `the notary at ${new URL(url).host} did not answer`), { cause })
  })
  // A proxy's page must not pass for a forged proof, or for the notary's word that it has no such change.
  if (NOTARY_BODIES[status]?.test(text) === false)
    throw new SkeinError(failure('protocol-error', `${new URL(url).host} answered ${status}, but not as a notary does`))
  if (status === 200) return text
  const reason = `the notary says: ${text.trim().slice(0, 300)}`
  if (status === 404) throw new SkeinError({ ...failure('not-found', reason), hint: EXACTLY })
  if (status === 503) throw new SkeinError(failure('timed-out', reason))
  // HTTP 409 means that the notary's tree is now smaller than a checkpoint that it signed earlier, so its log was
  // rolled back.
  return status === 409
    ? invalid(reason)
    : Promise.reject(new SkeinError(failure('protocol-error', `${reason} (${status})`)))
}
