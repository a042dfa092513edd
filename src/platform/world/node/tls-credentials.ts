/**
 * Loads the TLS certificate, key, CAs and CRLs from strings or files. Files are re-read for new connections, to pick up
 * renewals. If they are unusable, e.g. half written, the last good ones stay in use.
 */
import { constants, X509Certificate } from 'node:crypto'
import fs from 'node:fs'
import tls from 'node:tls'
import type { Diagnostics, TlsOptions, Validity } from '../index.ts'
import { cipherList } from './ciphers.ts'
import { pemOf, pemOfOption, pemProblem, readableCertificates, tidyPem } from './pem.ts'
import { NO_REVOCATIONS, readRevocations, type Revocations } from './crl.ts'
import { watchRevocations, type CloseWhenRevoked } from './revoked-connections.ts'
import { PHRASE } from '../../base/index.ts'

type Texts = { readonly [Part in 'cert' | 'key' | 'ca' | 'crl']?: string }
const PARTS = ['cert', 'key', 'ca', 'crl'] as const satisfies readonly (keyof Texts)[]

export type Loaded = {
  readonly options: tls.SecureContextOptions
  readonly context: tls.SecureContext
  readonly revocations: Revocations
  readonly validities: readonly Validity[]
}

export interface Credentials {
  /**
   * Yields the TLS credentials for a new connection, synchronously unless files must be read. Fails only if no usable
   * files were ever loaded.
   */
  load(done: (result: Loaded | Error) => void): void
  /** Present if the CRL is a file, and so can change. */
  readonly closeWhenRevoked?: CloseWhenRevoked
}

export function createCredentials(given: TlsOptions, diagnostics: Diagnostics): Credentials {
  const { files } = given
  if (files === undefined) {
    let loaded: Loaded | Error | undefined
    return { load: (done) => done((loaded ??= make(cleaned(textsOf(given)), given))) }
  }

  let lastGood: { readonly key: string; readonly loaded: Loaded } | undefined
  /** The error from the last load of the TLS files, and whether it was logged. */
  let lastProblem: { readonly key: string; readonly error: Error; isLogged: boolean } | undefined
  let waiting: ((result: Loaded | Error) => void)[] = []

  const onUnusable = (key: string, error: Error): Loaded | Error => {
    if (lastProblem?.key !== key) {
      lastProblem = { key, error, isLogged: false }
    } else if (!lastProblem.isLogged) {
      // Unusable TLS files are logged only if a second load fails too: during a renewal, certificate and key briefly do
      // not match.
      lastProblem.isLogged = true
      diagnostics.log('warn', 'tls-files-not-usable', { reason: error.message, goesOn: lastGood !== undefined })
    }
    return lastGood?.loaded ?? error
  }

  const loadOrKeepLast = (texts: Texts | Error): Loaded | Error => {
    if (texts instanceof Error) return onUnusable(texts.message, texts)
    const key = JSON.stringify(PARTS.map((part) => texts[part]))
    if (lastGood?.key === key) {
      lastProblem = undefined
      return lastGood.loaded
    }
    const loaded = lastProblem?.key === key ? lastProblem.error : make(texts, given)
    if (loaded instanceof Error) return onUnusable(key, loaded)
    if (lastGood !== undefined) diagnostics.log('info', 'tls-files-renewed', describe(loaded))
    lastGood = { key, loaded }
    lastProblem = undefined
    return loaded
  }

  const load: Credentials['load'] = (done) => {
    if (waiting.push(done) > 1) return
    readFiles(textsOf(given), files, (texts) => {
      const result = loadOrKeepLast(texts)
      const callbacks = waiting
      waiting = []
      for (const callback of callbacks) callback(result)
    })
  }
  if (files.crl === undefined) return { load }
  const reload = (done: (revocations: Revocations) => void): void =>
    load((loaded) => (loaded instanceof Error ? undefined : done(loaded.revocations)))
  return { load, closeWhenRevoked: watchRevocations(reload, diagnostics) }
}

/** The parts that the options hold themselves, not in files. */
export function textsOf(given: TlsOptions): Texts {
  const texts = PARTS.map((part) => [part, pemOfOption(part, given[part])] as const)
  return Object.fromEntries(texts.filter(([, text]) => text !== undefined))
}

/** Lays out PEM strings as OpenSSL needs them. */
function cleaned(given: Texts): Texts {
  const texts = PARTS.flatMap((part) => (given[part] === undefined ? [] : [[part, tidyPem(given[part])] as const]))
  return Object.fromEntries(texts)
}

function readFiles(given: Texts, files: NonNullable<TlsOptions['files']>, done: (texts: Texts | Error) => void): void {
  const texts: { -readonly [Part in keyof Texts]: Texts[Part] } = {}
  /** TLS files are read concurrently, but the error reported is always the first in the order cert, key, CA, CRL. */
  const problems = new Map<string, Error>()
  let left = PARTS.length
  const ended = (): void => {
    if (--left > 0) return
    const problem = PARTS.find((part) => problems.has(part))
    done((problem && problems.get(problem)) ?? texts)
  }
  for (const part of PARTS) {
    const path = files[part]
    if (path === undefined) {
      const text = given[part]
      if (text !== undefined) texts[part] = tidyPem(text)
      ended()
      continue
    }
    fs.readFile(path, (error, bytes) => {
      if (!error) texts[part] = pemOf(part, bytes)
      else problems.set(part, new Error(`${path} cannot be read (${error.code ?? error.message})`))
      ended()
    })
  }
}

function contextOptions(
  { cert, key, ca }: Texts,
  { requestClientCert, minVersion = 'TLSv1.2', cipherSuites }: TlsOptions,
): tls.SecureContextOptions {
  return {
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(ca === undefined ? {} : { ca }),
    minVersion,
    ...(cipherSuites !== undefined && { ciphers: cipherList(cipherSuites) }),
    // With mTLS, session tickets are off, because a client could resume a session with one after its certificate was
    // revoked.
    ...(requestClientCert === true && { secureOptions: constants.SSL_OP_NO_TICKET }),
  }
}

function make(texts: Texts, given: TlsOptions): Loaded | Error {
  const { cert, crl } = texts
  for (const part of PARTS) {
    const [text, path] = [texts[part], given.files?.[part]]
    // An empty string has always meant that the part is not given.
    const problem = text === undefined || (text === '' && path === undefined) ? undefined : pemProblem(part, text)
    if (problem !== undefined) return new Error(`${path ?? `tls.${part}`} ${problem}`)
  }
  const ca = texts.ca === undefined ? undefined : readableCertificates(texts.ca).join('\n')
  try {
    const options = contextOptions({ ...texts, ...(ca !== undefined && { ca }) }, given)
    const context = tls.createSecureContext(options)
    const revocations = crl === undefined ? NO_REVOCATIONS : readRevocations(crl)
    return { options, context, revocations, validities: [...validitiesOf(cert, ca), ...revocations.validities] }
  } catch (thrown) {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown))
    return /KEY_VALUES_MISMATCH/.test(String((error as NodeJS.ErrnoException).code))
      ? new Error(PHRASE.keyMismatch)
      : error
  }
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Returns the earliest-expiring validity among our certificates, and among their issuing CAs. */
function validitiesOf(cert: string | undefined, ca: string | undefined): readonly Validity[] {
  const read = (text = ''): X509Certificate[] => (text.match(CERTIFICATE) ?? []).map((pem) => new X509Certificate(pem))
  const own = read(cert)
  // Only issuers count: a CA bundle may contain expired, unused certificates.
  const issuers =
    own.length === 0 ? [] : read(ca).filter((candidate) => own.some((issued) => issued.checkIssued(candidate)))
  return [...firstToExpire('certificate', own), ...firstToExpire('authority', issuers)]
}

function firstToExpire(of: Validity['of'], certificates: readonly X509Certificate[]): readonly Validity[] {
  const all = certificates.map(({ validFrom, validTo }) => ({
    of,
    fromMs: Date.parse(validFrom),
    untilMs: Date.parse(validTo),
  }))
  return all.sort((a, b) => a.untilMs - b.untilMs).slice(0, 1)
}

function describe({ validities }: Loaded): { readonly until?: string } {
  const own = validities.find(({ of }) => of === 'certificate')
  return own === undefined ? {} : { until: new Date(own.untilMs).toISOString() }
}
