/**
 * The allowlist of pure Node.js APIs. Everything else in these modules is simulated or rejected, including future
 * additions.
 */
import childProcess from 'node:child_process'
import cluster from 'node:cluster'
import crypto from 'node:crypto'
import dgram from 'node:dgram'
import dns from 'node:dns'
import fs from 'node:fs'
import os from 'node:os'
import perfHooks from 'node:perf_hooks'
import timers from 'node:timers'
import v8 from 'node:v8'
import vm from 'node:vm'
import workerThreads from 'node:worker_threads'
import zlib from 'node:zlib'

export type Allowed = {
  /** The Node.js module's name, without the `node:` prefix. */
  readonly name: string
  readonly module: object
  readonly allows: (key: string) => boolean
}

const only = (...names: readonly string[]): Allowed['allows'] => {
  const allowed = new Set(names)
  return (key) => allowed.has(key)
}

const CRYPTO = [
  'createHash',
  'createHmac',
  'createCipheriv',
  'createDecipheriv',
  'createSign',
  'createVerify',
  'createSecretKey',
  'createPublicKey',
  'createPrivateKey',
  'privateEncrypt',
  'privateDecrypt',
  'publicDecrypt',
  'Hash',
  'Hmac',
  'Cipheriv',
  'Decipheriv',
  'Cipher',
  'Decipher',
  'Sign',
  'Verify',
  'Certificate',
  'KeyObject',
  'X509Certificate',
  'hash',
  'hkdfSync',
  'pbkdf2Sync',
  'scryptSync',
  'argon2Sync',
  'checkPrimeSync',
  'timingSafeEqual',
  'getCiphers',
  'getCipherInfo',
  'getCurves',
  'getHashes',
  'getFips',
  'secureHeapUsed',
  // `crypto.getRandomValues` calls the function of `webcrypto`, which is simulated.
  'getRandomValues',
] as const

export const MODULES: readonly Allowed[] = [
  { name: 'child_process', module: childProcess, allows: only() },
  { name: 'cluster', module: cluster, allows: only() },
  { name: 'crypto', module: crypto, allows: only(...CRYPTO) },
  { name: 'dgram', module: dgram, allows: only() },
  { name: 'dns', module: dns, allows: only() },
  { name: 'dns/promises', module: dns.promises, allows: only() },
  { name: 'fs', module: fs, allows: only('Dirent', 'Stats', 'Dir', '_toUnixTimestamp') },
  { name: 'fs/promises', module: fs.promises, allows: only() },
  // Static platform facts are allowed, because programs need their real values.
  {
    name: 'os',
    module: os,
    allows: only(
      'arch',
      'endianness',
      'homedir',
      'machine',
      'platform',
      'release',
      'tmpdir',
      'type',
      'userInfo',
      'version',
    ),
  },
  {
    name: 'perf_hooks',
    module: perfHooks,
    allows: only(
      'Performance',
      'PerformanceEntry',
      'PerformanceMeasure',
      'PerformanceResourceTiming',
      'createHistogram',
    ),
  },
  { name: 'timers', module: timers, allows: only() },
  {
    name: 'v8',
    module: v8,
    allows: (key) => /[sS]erialize|^cachedDataVersionTag$|^isStringOneByteRepresentation$/.test(key),
  },
  // Code in another V8 context would see the real clock, so only `vm` functions that create no context are allowed.
  {
    name: 'vm',
    module: vm,
    allows: only('Script', 'createScript', 'runInThisContext', 'compileFunction', 'isContext'),
  },
  {
    name: 'worker_threads',
    module: workerThreads,
    allows: (key) => /^(?:get|set)EnvironmentData$|Untransferable$|^MessagePort$|^receiveMessageOnPort$/.test(key),
  },
  // zlib's asynchronous functions use the thread pool.
  { name: 'zlib', module: zlib, allows: (key) => key === 'crc32' || key.endsWith('Sync') },
]
