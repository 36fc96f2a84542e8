// `kvorum/testing` for development servers: index.jsx gives the reason.

export * from './testing.js';
