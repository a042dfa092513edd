/**
 * Strips `readonly` for the code that owns an object: `const it: Writable<Readable> = { … }`. Faster than getters,
 * which put an object literal into V8's slow dictionary mode.
 */
export type Writable<T> = { -readonly [Name in keyof T]: T[Name] }
