/** The version of this package; test/architecture/releases.test.ts compares it with package.json. */
export const VERSION = '0.13.0'
