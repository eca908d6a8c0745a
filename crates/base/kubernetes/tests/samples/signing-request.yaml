apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata:
  name: c
spec:
  extra:
    scopes:
    - a
    - b
  request: cGVt
  signerName: example.com/s
status: {}
