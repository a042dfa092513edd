/**
 * The only platform calls of `skein/proof`, the same in browsers and Node.js: Ed25519 verification and HTTP. The
 * architecture tests exempt this file from their ban on direct I/O.
 */

/** Verifies an Ed25519 signature with Web Crypto, which browsers provide only on pages from HTTPS or localhost. */
export async function isSigned(publicKey: Uint8Array, text: Uint8Array, signature: Uint8Array): Promise<boolean> {
  const key = await crypto.subtle.importKey('raw', new Uint8Array(publicKey), 'Ed25519', false, ['verify'])
  return crypto.subtle.verify('Ed25519', key, new Uint8Array(signature), new Uint8Array(text))
}

export async function httpGet(
  url: string,
  signal: AbortSignal | undefined,
): Promise<{ readonly status: number; readonly text: string }> {
  const response = await fetch(url, signal === undefined ? {} : { signal })
  return { status: response.status, text: await response.text() }
}
