/** JWT signature algorithms on `node:crypto`. Source: RFC 7518 section 3. */
import type { KeyObject } from 'node:crypto'
import { constants, createHmac, createPrivateKey, createPublicKey, sign, timingSafeEqual, verify } from 'node:crypto'
import { err, failure, ok, type Result } from '../../base/index.ts'
import type { SignatureKeys, Signer } from '../index.ts'
import { pemOf } from './pem.ts'

const CURVES: Readonly<Record<string, string>> = { ES256: 'prime256v1', ES384: 'secp384r1', ES512: 'secp521r1' }
const { RSA_PKCS1_PADDING, RSA_PKCS1_PSS_PADDING, RSA_PSS_SALTLEN_AUTO, RSA_PSS_SALTLEN_DIGEST } = constants

export function openSigner({ method, privateKey, publicKey }: SignatureKeys): Result<Signer> {
  const [, family, bits] = /^(HS|RS|PS|ES)(256|384|512)$/.exec(method) ?? []
  if (family === undefined)
    return invalid(`unknown signature method ${JSON.stringify(method)}: use one such as RS256, PS256, ES256 or HS256`)
  const hash = `sha${bits}`
  if (family === 'HS') return privateKey === undefined ? NO_KEY : ok(openSecret(hash, privateKey))
  const signingKey = privateKey === undefined ? undefined : read(() => createPrivateKey(pemOf('key', privateKey)))
  const given = publicKey === undefined ? undefined : read(() => createPublicKey(pemOf('publicKey', publicKey)))
  if (signingKey?.ok === false) return invalid(`the private key cannot be read: ${signingKey.error.message}`)
  if (given?.ok === false) return invalid(`the public key cannot be read: ${given.error.message}`)
  const verifyingKey = given?.value ?? (signingKey && createPublicKey(signingKey.value))
  if (verifyingKey === undefined) return NO_KEY
  if (!isOfMethod(verifyingKey, method))
    return invalid(`the type of the key does not match the signature method ${method}`)
  if (signingKey !== undefined && !isPair(signingKey.value, verifyingKey))
    return invalid('the public key and the private key are not a pair')
  return ok(openPair(family, hash, signingKey?.value, verifyingKey))
}

function openSecret(hash: string, secret: Uint8Array): Signer {
  const codeOf = (data: Uint8Array): Uint8Array => new Uint8Array(createHmac(hash, secret).update(data).digest())
  return {
    sign: codeOf,
    verify(data, signature) {
      const code = codeOf(data)
      return code.length === signature.length && timingSafeEqual(code, signature)
    },
  }
}

function openPair(family: string, hash: string, signingKey: KeyObject | undefined, verifyingKey: KeyObject): Signer {
  const padding = family === 'PS' ? RSA_PKCS1_PSS_PADDING : RSA_PKCS1_PADDING
  const settings = family === 'ES' ? ({ dsaEncoding: 'ieee-p1363' } as const) : { padding }
  const salted = (saltLength: number): object => (family === 'PS' ? { saltLength } : {})
  return {
    sign:
      signingKey &&
      ((data) => new Uint8Array(sign(hash, data, { key: signingKey, ...settings, ...salted(RSA_PSS_SALTLEN_DIGEST) }))),
    // Accept any RSA-PSS salt length: other programs may have signed with a different one.
    verify: (data, signature) =>
      verify(hash, data, { key: verifyingKey, ...settings, ...salted(RSA_PSS_SALTLEN_AUTO) }, signature),
  }
}

function isOfMethod({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject, method: string): boolean {
  const curve = CURVES[method]
  return curve === undefined ? type === 'rsa' : type === 'ec' && details?.namedCurve === curve
}

function isPair(signingKey: KeyObject, verifyingKey: KeyObject): boolean {
  const bytesOf = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' })
  return bytesOf(createPublicKey(signingKey)).equals(bytesOf(verifyingKey))
}

function read(make: () => KeyObject): Result<KeyObject> {
  try {
    return ok(make())
  } catch (error) {
    return invalid(error instanceof Error ? error.message : String(error))
  }
}

function invalid(message: string): Result<never> {
  return err(failure('invalid-request', message))
}

const NO_KEY = invalid('signatures need a private or public key; HMAC methods such as HS256 need a private key')
