// `kvorum/client` for development servers, so that it shares its classes with browser/index.jsx.

export * from './client.js';
